/** A member that replaces its program says so in a tag, since it answers no probe until the next one runs. */
import type { Millis } from '../../base/text/units.ts'

/** The next program starts without it. */
export const RESTARTING_TAG = 'proconsul_rs'
/** A member with that tag fails only after it has been suspect for this long. */
export const RESTART_GRACE_MS: Millis = 30_000
