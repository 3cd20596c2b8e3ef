/* gro.c - switches a device's joining of packets (GRO) on or off, as "ethtool -K DEVICE gro on" does:
 *   gro on|off DEVICE...
 *   gro feed DEVICE...    switches TSO off, so that a veth peer passes every packet through GRO
 * It is on for network cards, and off for the veth devices that suites are made of. */
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

int main(int argc, char **argv)
{
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    for (int i = 2; i < argc; i++) {
        struct ethtool_value wanted = {.cmd = strcmp(argv[1], "feed") == 0 ? ETHTOOL_STSO : ETHTOOL_SGRO,
                                       .data = strcmp(argv[1], "on") == 0};
        struct ifreq request = {.ifr_data = (void *)&wanted};
        strncpy(request.ifr_name, argv[i], sizeof(request.ifr_name) - 1);
        if (ioctl(fd, SIOCETHTOOL, &request) != 0) {
            perror(argv[i]);
            return 1;
        }
    }
    return argc < 3;
}
