# Scrapes the key servers by TLS. The token's role is viewer:
#   ksctl cluster authority > /etc/prometheus/quorate-ca.pem
#   ksctl token create prometheus --role viewer --expires 365d > /etc/prometheus/quorate.token
# Both must be readable for Prometheus; certificates for the addresses here are made by the key servers (docs/how-to/api-access.md).
rule_files: [quorate.rules.yml]
scrape_configs:
  - job_name: quorate
    scheme: https
    tls_config: {ca_file: quorate-ca.pem}
    authorization: {credentials_file: quorate.token}
    static_configs:
      - targets: ["10.1.11.2:8443", "10.1.12.2:8443", "10.1.21.2:8443"]
