/**
 * `config_entries.bootstrap`: config entries that the cluster's first leader writes. Source: Consul's
 * agent/config/builder.go.
 */
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { configEntryError, fixedNameError, normalizedEntry } from '../../../model/config-entries/rules.ts'
import { readEntry } from '../../../serve/http/decode/config-bodies.ts'
import { type Settings, settingAt } from '../input/settings.ts'

/** @returns the entries, or an error message with the index of the invalid one */
export function bootstrapEntries(settings: Settings): ConfigEntry[] | string {
  const found: ConfigEntry[] = []
  const given = (settingAt(settings, 'config_entries.bootstrap') ?? []) as Settings[]
  const keepsZeroWeights = settingAt(settings, 'proconsul.keep_zero_route_weights') === true
  for (const [i, raw] of given.entries()) {
    const read = readEntry(raw)
    const entry =
      typeof read === 'string' ? read : (fixedNameError(read) ?? normalizedEntry(read, { keepsZeroWeights }))
    const error = typeof entry === 'string' ? entry : configEntryError(entry)
    if (typeof entry === 'string' || error !== undefined) return `config_entries.bootstrap[${i}]: ${error}`
    found.push(entry)
  }
  return found
}
