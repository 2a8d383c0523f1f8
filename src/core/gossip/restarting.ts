/** A member that restarts says so in a tag, since it answers no probe until its next program runs. */
import type { Millis } from '../../base/text/units.ts'

/** The next program starts without it. */
export const RESTARTING_TAG = 'proconsul_rs'
/** A member with that tag fails only after it has been suspect for this long. */
export const RESTART_GRACE_MS: Millis = 30_000

export function withRestartingTag(tags: Record<string, string>, isRestarting: boolean): Record<string, string> {
  const { [RESTARTING_TAG]: _, ...others } = tags
  return isRestarting ? { ...others, [RESTARTING_TAG]: '1' } : others
}
