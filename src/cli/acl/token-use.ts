/** Tells what has used a token lately, for the commands that end one. */

import { ApiError, type CallerUse, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import type { Io } from '../command-types.ts'
import { escapeText } from '../kv/display.ts'
import { gapText, toSeconds, useText, viaText, whyNoRecord } from './use-text.ts'

/** The servers wait two seconds for another datacenter. */
const TIMEOUT_MS: Millis = 2800
const LATELY_DAYS = 30
/** Of the places that store the token, and of its callers. */
const LINES_MAX = 10

/**
 * Prints to standard error where the token is stored, and who has sent it in the last 30 days. It also says what the
 * record could not see, unless the cluster keeps none. It never rejects. Call it while the token still exists.
 */
export async function reportTokenUse(io: Pick<Io, 'err'>, consul: Consul, accessor: string): Promise<void> {
  // It can be neither deleted nor rotated.
  if (accessor === ANONYMOUS_TOKEN_ID) return
  const lines = await consul.callers
    .list({ accessor }, { signal: AbortSignal.timeout(TIMEOUT_MS) })
    .then(({ Callers, Gaps }) => {
      const stored = Callers.filter(({ State }) => State === 'held').map(storedLine)
      const since = Date.now() - LATELY_DAYS * 86_400_000
      const sent = latestOfEachCaller(
        Callers.filter((use) => use.Via !== 'stored' && Date.parse(use.LastTime) >= since),
      )
      return [
        ...section(`Token ${accessor} is stored in:`, stored),
        ...section(`Token ${accessor} was used in the last ${LATELY_DAYS} days:`, sent.map(sentLine)),
        ...Gaps.map(gapText),
      ]
    })
    .catch((error: unknown) => {
      // If the token may not be read, the command itself says so.
      const isExpected = whyNoRecord(error) !== undefined || (error instanceof ApiError && error.status === 403)
      return isExpected ? [] : [`Could not read what has used token ${accessor}: ${messageOf(error)}`]
    })
  for (const line of lines) io.err(escapeText(line))
}

function section(heading: string, lines: string[]): string[] {
  const more = lines.length > LINES_MAX ? [`and ${lines.length - LINES_MAX} more`] : []
  return lines.length === 0 ? [] : [heading, ...[...lines.slice(0, LINES_MAX), ...more].map((line) => `  ${line}`)]
}

/** @param uses the latest first */
function latestOfEachCaller(uses: CallerUse[]): CallerUse[] {
  const byCaller = Map.groupBy(uses, ({ Datacenter, Node, Address, Via }) =>
    [Datacenter, Node, Address, Via].join('\0'),
  )
  return Array.from(byCaller.values(), ([latest]) => latest!)
}

const storedLine = (use: CallerUse) => `${useText(use)}${use.Node && ` on ${use.Node}`} (${use.Datacenter})`

const sentLine = (use: CallerUse) =>
  `${toSeconds(use.LastTime)} from ${use.Address} by ${viaText(use)}, at ${use.Node} (${use.Datacenter})`
