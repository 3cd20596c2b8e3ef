# Scrapes the key servers over HTTPS. Export the cluster CA certificate and create a viewer token:
#   ksctl cluster authority > /etc/prometheus/quorate-ca.pem
#   ksctl token create prometheus --role viewer --expires 3650d > /etc/prometheus/quorate.token
# Prometheus must be able to read both files. Each key server issues its own API certificate (docs/monitor/api-access.md).
rule_files: [quorate.rules.yml]
scrape_configs:
  - job_name: quorate
    scheme: https
    tls_config: {ca_file: quorate-ca.pem}
    authorization: {credentials_file: quorate.token}
    static_configs:
      - targets: ["10.1.11.2:8443", "10.1.12.2:8443", "10.1.21.2:8443"]
