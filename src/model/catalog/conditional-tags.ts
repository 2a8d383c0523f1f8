/**
 * Conditional tags: tags that an instance has only while a probe passes. They belong to its agent, and the catalog sees
 * them as ordinary tags. Consul has none.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { CONDITIONAL_TAGS_MAX } from '../../base/limits/table.ts'
import { fold } from '../../base/text/text.ts'
import { omit } from '../field-tables.ts'
import type { Values } from '../fields.ts'
import { type CheckSettings, checkSettings, checkType, NO_CHECK_SETTINGS } from './check-settings.ts'
import { checkRunError } from './registration-rules.ts'

/** The settings of a check that runs at an interval, except those that only apply to health. */
export const PROBE_SETTINGS = omit(
  checkSettings.fields,
  'TTL',
  'AliasNode',
  'AliasService',
  'DeregisterCriticalServiceAfter',
  'FailuresBeforeWarning',
)

export interface ConditionalTag {
  tag: string
  run: CheckSettings
}

export function conditionalTag(tag: string, probe: Values<typeof PROBE_SETTINGS>): ConditionalTag {
  return { tag, run: { ...NO_CHECK_SETTINGS, ...probe } }
}

export const NOT_WITH_OVERRIDE = 'conditional tags cannot be combined with enable_tag_override'

export function conditionalTagsError(
  { EnableTagOverride }: { EnableTagOverride: boolean },
  tags: readonly ConditionalTag[] = [],
): string | undefined {
  if (tags.length > 0 && EnableTagOverride) return NOT_WITH_OVERRIDE
  if (tags.length > CONDITIONAL_TAGS_MAX) return `a service can have at most ${CONDITIONAL_TAGS_MAX} conditional tags`
  const seen = new Set<string>()
  for (const { tag, run } of tags) {
    if (tag === '') return 'a conditional tag needs a tag'
    const error = seen.has(fold(tag)) ? 'it is listed twice' : probeError(run)
    if (error !== undefined) return `conditional tag ${quoteGo(tag)}: ${error}`
    seen.add(fold(tag))
  }
  return undefined
}

function probeError(run: CheckSettings): string | undefined {
  const hasTarget = checkType({ ...run, Interval: 1 }) !== ''
  return hasTarget ? checkRunError(run) : 'it needs one of HTTP, TCP, UDP, gRPC, H2PING, Args and OSService'
}

/** Returns the tags that are not conditional. As in lookups, case does not matter. */
export function declaredTags(tags: string[] | null, conditional: readonly ConditionalTag[]): string[] | null {
  if (tags === null || conditional.length === 0) return tags
  const names = new Set(conditional.map(({ tag }) => fold(tag)))
  return tags.filter((tag) => !names.has(fold(tag)))
}
