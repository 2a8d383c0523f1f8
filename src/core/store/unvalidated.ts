/**
 * Reads the log of 0.7.0 and earlier. Their leaders proposed query templates and config entries without validating them
 * fully, and their state machine then judged some otherwise than Consul's. A replay must repeat that verdict: or else a
 * refused template would take the name of a later query, and an acknowledged one would vanish.
 */

import { PATTERN_LENGTH_MAX } from '../../base/limits/table.ts'
import type { Slices } from '../../base/slices.ts'
import type { PreparedQuery } from '../../model/catalog/prepared-query.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { compileChainInSteps } from '../discovery-chain/discovery-chain.ts'
import { hasConditions } from '../hil/hil.ts'
import { compileTemplate, mapStrings } from './catalog/query-template.ts'
import type { ReadTxn } from './engine/rows.ts'
import { chainEntries, validationRequest } from './mesh/chain-entries.ts'

/** Only the verdict counts: the row keeps its text. @returns an error message if those releases refused the template */
export function compileUnvalidatedTemplate(query: PreparedQuery): ReturnType<typeof compileTemplate> {
  if (query.Template.Regexp.length > PATTERN_LENGTH_MAX) return 'expression too large'
  // They did not interpolate these fields.
  const { Peer, SamenessGroup, ...service } = query.Service
  const { Targets, ...Failover } = service.Failover
  let isConditional = false
  const Service = mapStrings({ ...service, Failover }, (_, text) => {
    const translated = inCurrentSyntax(text)
    isConditional ||= hasConditions(translated)
    return translated
  })
  return isConditional ? 'parse error: syntax error' : compileTemplate({ ...query, Service })
}

/** Their grammar kept the backslash of an unknown escape sequence, and let a float end with its point. */
function inCurrentSyntax(text: string): string {
  return text.replace(/\\[\\"n]|(\\)|(\d\.)(?!\d)/g, (all, backslash, float) =>
    backslash ? '\\\\' : float ? `${float}0` : all,
  )
}

/** Those releases flattened nested splitters, up to a limit. @throws ConsulError refused */
export function* checkUnvalidatedEntry(txn: ReadTxn, entry: ConfigEntry): Slices<void> {
  if (entry.Kind !== 'service-splitter') return
  const entries = chainEntries(txn, entry.Name, { kind: entry.Kind, name: entry.Name, next: entry })
  yield* compileChainInSteps({ ...validationRequest(entry.Name), keepsNesting: false }, entries)
}
