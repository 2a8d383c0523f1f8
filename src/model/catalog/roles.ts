/**
 * Roles: the tags, such as `primary`, for whose loss an instance leaves discovery even if its agent cannot sync. Besides
 * the common names, an agent counts its conditional tags and its `strict_tags` (core/local/roles.ts).
 */
import { fold } from '../../base/text/text.ts'

/** The usual tags of a role that only one instance may have. */
const COMMON_ROLES = new Set(['primary', 'master', 'leader', 'active'])

export function isCommonRole(tag: string): boolean {
  return COMMON_ROLES.has(fold(tag))
}

/** The `strict_tags` of one entry of `proconsul.instance_selection`, whether or not it fails open. */
export interface StrictTags {
  /** A folded name, `prefix*` or `*`. */
  Service: string
  /** Folded. */
  Tags: readonly string[]
}
