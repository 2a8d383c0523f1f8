/** What the feed of `ACL.WatchChanges` (change-feed.ts) and its watchers agree on. Only a server loads the feed. */
import { createHash } from 'node:crypto'
import type { Millis } from '../../base/text/units.ts'

/** How long a call blocks without a change. */
export const WATCH_WAIT_MS: Millis = 60_000

/** The digest that identifies a token (by its accessor ID), policy or role in the feed. */
export function changeDigest(id: string): string {
  return createHash('sha256').update(id.toLowerCase()).digest('base64url').slice(0, 16)
}
