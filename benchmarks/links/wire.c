// The wire of packet-link.ts. It carries packets between two tun devices, and delays or loses them.
//
// It prints a line when the devices wire0 and wire1 exist. A line "<delay> <jitter> <loss>" on its
// input (ms, ms and a share; each way) changes the wire, and the end of its input ends it.
// Packets keep their order, as on a radio link that repeats what it has lost.

#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define MTU 1500
// 3 MB, several times what the fastest link has in flight.
#define PACKETS_MAX 2048
// An extra delay lasts for a time between these two.
#define SPELL_MIN_MS 20
#define SPELL_MAX_MS 100
// Packets move in rounds. A round for each packet would wake every program on the path for it.
#define PAUSE_US 2000

struct packet {
  double due_ms;
  ssize_t length;
  char bytes[MTU];
};

// One direction. Its packets are a ring from `head` to `tail`.
struct way {
  int from, to;
  unsigned head, tail;
  double extra_ms, spell_end_ms;
  struct packet packets[PACKETS_MAX];
};

static struct way ways[2];
static double delay_ms, jitter_ms, loss;

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int open_tun(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &request) < 0) {
    perror("cannot make a tun device");
    exit(1);
  }
  return tun;
}

static void take(struct way *way, double now) {
  while (way->tail - way->head < PACKETS_MAX) {
    struct packet *packet = &way->packets[way->tail % PACKETS_MAX];
    packet->length = read(way->from, packet->bytes, MTU);
    if (packet->length <= 0) return;
    if (now >= way->spell_end_ms) {
      way->extra_ms = drand48() * jitter_ms;
      way->spell_end_ms = now + SPELL_MIN_MS + drand48() * (SPELL_MAX_MS - SPELL_MIN_MS);
    }
    packet->due_ms = now + delay_ms + way->extra_ms;
    if (drand48() >= loss) way->tail++;
  }
}

// Delivers what is due. Returns the milliseconds until the next packet is, or a second.
static int deliver(struct way *way, double now) {
  for (; way->head != way->tail; way->head++) {
    struct packet *packet = &way->packets[way->head % PACKETS_MAX];
    if (packet->due_ms > now) return packet->due_ms - now;
    // A device that is down loses the packet.
    (void)!write(way->to, packet->bytes, packet->length);
  }
  return 1000;
}

int main(void) {
  ways[0].from = ways[1].to = open_tun("wire0");
  ways[1].from = ways[0].to = open_tun("wire1");
  struct pollfd inputs[] = {{ways[0].from, POLLIN, 0}, {ways[1].from, POLLIN, 0}, {0, POLLIN, 0}};
  srand48(getpid());
  // A wire does not wait for the programs at its ends.
  setpriority(PRIO_PROCESS, 0, -10);
  // A line in a buffer would be hidden from poll.
  setbuf(stdin, NULL);
  puts("ready");
  fflush(stdout);

  for (;;) {
    double now = now_ms();
    take(&ways[0], now);
    take(&ways[1], now);
    int there_ms = deliver(&ways[0], now), back_ms = deliver(&ways[1], now);
    usleep(PAUSE_US);
    poll(inputs, 3, there_ms < back_ms ? there_ms : back_ms);
    if (inputs[2].revents) {
      char line[100];
      if (!fgets(line, sizeof line, stdin)) return 0;
      sscanf(line, "%lf %lf %lf", &delay_ms, &jitter_ms, &loss);
    }
  }
}
