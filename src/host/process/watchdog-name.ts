/** The first argument of the watchdog process (watchdog.ts), and its name in `ps`. */
export const WATCHDOG = 'lock-watchdog'
