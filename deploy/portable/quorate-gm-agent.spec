# deploy/portable/build defines "upstream", "stamp" and "stage", and inserts the Debian maintainer scripts at the @...@ lines.
# rpm derives the library dependencies from the program.
Name: quorate-gm-agent
Version: %{upstream}
Release: %{stamp}
Summary: GETVPN group member for Linux
License: GPL-3.0-only AND Apache-2.0 AND LGPL-2.1-or-later AND MIT AND ISC AND BSD-2-Clause AND BSD-3-Clause
Requires(pre): /usr/sbin/useradd /usr/bin/awk /usr/bin/grep /usr/bin/sed
Requires(pre,post,preun): /usr/bin/nsenter /usr/bin/setpriv

# rpm 4.20 can run scriptlets in an empty network namespace, where the agent would not find the router's interfaces and rules.
%global enter_host_network [ ! -d /run/systemd/system ] || [ /proc/1/ns/net -ef /proc/self/ns/net ] || exec nsenter --target 1 --net /bin/sh "$0" "$@"

%description
The gm-agent daemon registers with a GDOI key server (RFC 6407), processes
signed rekey messages and encrypts the traffic of a branch network.

The service is disabled by default and requires /etc/quorate/gm-agent.conf.

%install
cp -a "%{stage}/." "%{buildroot}"
mkdir "%{buildroot}/etc/quorate"

%pre
%{enter_host_network}
if [ "$1" -gt 1 ]; then set -- upgrade; else set -- install; fi
@preinst@
id quorate-gm > /dev/null 2>&1 ||
    useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin quorate-gm

%post
%{enter_host_network}
# The argument is the number of installed versions. dpkg would pass the previous version on an upgrade.
if [ "$1" -gt 1 ]; then set -- configure previous; else set -- configure ''; fi
@postinst@

%preun
%{enter_host_network}
[ "$1" = 0 ] || exit 0
set -- remove
@prerm@
rm -f /etc/systemd/system/multi-user.target.wants/gm-agent.service /etc/systemd/system/multi-user.target.wants/gm-agent@*.service

%postun
[ ! -d /run/systemd/system ] || systemctl --system daemon-reload || true

%files
%dir /etc/quorate
%config(noreplace) /etc/default/gm-agent
/usr/sbin/gm-agent
/usr/lib/systemd/system/gm-agent*.service
%dir /usr/lib/systemd/system/nftables.service.d
/usr/lib/systemd/system/nftables.service.d/quorate.conf
/usr/share/bash-completion/completions/gm-agent
/usr/share/man/man*/gm-agent*
%dir /usr/share/doc/quorate-gm-agent
%doc /usr/share/doc/quorate-gm-agent/examples
%license /usr/share/doc/quorate-gm-agent/copyright
%license /usr/share/doc/quorate-gm-agent/licenses
