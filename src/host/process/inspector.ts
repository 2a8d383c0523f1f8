/**
 * Keeps SIGUSR1, which operators send for metrics, from opening Node's inspector: any local user could run code there.
 * Every Node.js process that we start gets this flag; bin/consul has a copy.
 *
 * A signal listener replaces Node's handler, but only once a script runs. `--disable-sigusr1` leaves the signal
 * blocked, so that no listener is called and a program started with execve inherits the mask.
 * So the inspector gets a multicast address, on which TCP can neither listen nor connect.
 */
export const NO_INSPECTOR_FLAG = '--inspect-port=[ff02::1]:0'
