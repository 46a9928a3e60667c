/* rsyslog_sender SOCKET MESSAGE COUNT: sends one datagram for each message, as syslog(3) does. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

int main(int argc, char **argv) {
    if (argc != 4) return 2;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strncpy(address.sun_path, argv[1], sizeof address.sun_path - 1);
    int sock = socket(AF_UNIX, SOCK_DGRAM, 0);
    if (connect(sock, (struct sockaddr *)&address, sizeof address) < 0) {
        perror(argv[1]);
        return 1;
    }
    size_t size = strlen(argv[2]);
    for (long left = atol(argv[3]); left > 0; left--) {
        if (send(sock, argv[2], size, 0) < 0) {
            perror("send");
            return 1;
        }
    }
    return 0;
}
