/** The user's home directory, where tools keep their credentials. */
import { homedir } from 'node:os'
import { attempt } from '../../base/attempt.ts'

/**
 * A container may run as a user that /etc/passwd lacks, for whom `homedir` throws. The result is then Debian's
 * placeholder.
 */
export function homeDirectory(env: Readonly<Record<string, string | undefined>>): string {
  return env.HOME || env.USERPROFILE || attempt(homedir) || '/nonexistent'
}
