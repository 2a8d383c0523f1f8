/** Warns that a declaration for all datacenters does not reach those with another primary. */
import type { Consul } from '../api/index.ts'
import { ignoreError } from '../base/ignore-error.ts'
import type { Io } from './command.ts'
import { escapeText } from './kv/display.ts'

export async function warnOfOtherPrimaries(io: Io, { operator }: Consul): Promise<void> {
  const report = await operator
    .federation({ timeoutMs: 6000 })
    .catch(ignoreError('the declaration is made, and the token may lack operator:read'))
  const others = report?.Datacenters.filter(({ Primary }) => Primary !== '' && Primary !== report.Primary) ?? []
  if (others.length === 0) return
  const names = others.map(({ Name }) => Name).join(', ')
  io.err(escapeText(`Warning: this does not reach ${names}, whose primary datacenter is not ${report?.Primary}.`))
}
