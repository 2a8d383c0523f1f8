/** Describes the rows and the gaps of the record of use, for `consul callers` and the commands of tokens. */
import { ApiError, type CallerUse, type UseGap } from '../../api/index.ts'
import { counted } from '../kv/display.ts'
import { errorOfResponse } from '../response-error.ts'

export const toSeconds = (time: string): string => time.replace(/\.\d+Z$/, 'Z')

const VIAS: Record<CallerUse['Via'], string> = {
  http: 'HTTP',
  dns: 'DNS',
  stream: 'event stream',
  proxy: 'proxy',
  grpc: 'gRPC',
  rpc: 'agent RPC',
  stored: 'stored',
}

export const viaText = ({ Via }: CallerUse): string => VIAS[Via] ?? Via

export function useText({ Kind, Name, ID }: CallerUse): string {
  const below = Name === '' ? '' : ` below ${Name}`
  const texts: Record<CallerUse['Kind'], string> = {
    request: 'requests',
    service: `service ${Name}`,
    key: `key ${Name}`,
    prefix: `all keys${below}`,
    'key-names': `key names${below}`,
    'some-keys': `some keys${below}`,
    'some-services': 'some services',
    'agent-token': `the agent's ${Name} token`,
    instance: `instance ${ID && `${ID} `}of ${Name}`,
    check: `check ${ID || Name}`,
    query: `prepared query ${Name || ID || 'without a name'}`,
  }
  return texts[Kind] ?? Kind
}

export function gapText({ Kind, Datacenter, Count, Nodes, Until, Error: reason }: UseGap): string {
  const names = Nodes.length === 0 ? '' : ` (${Nodes.join(', ')}${Count > Nodes.length ? ', ...' : ''})`
  const agents = `${counted(Count, 'agent')} in ${Datacenter}${names}`
  const until = Until && ` until ${toSeconds(Until)}`
  const texts: Record<UseGap['Kind'], string> = {
    'older-agents': `${agents} ran Consul or an earlier release${until}: only what they sent to a server of this release was seen`,
    'silent-agents': `${agents} did not report${until ? ` before leaving, the last at ${toSeconds(Until)}` : ' lately'}`,
    dropped: `${agents} had no room for some callers${until}`,
    merged: `rows of ${Datacenter} were merged${until}, so some callers or names are not shown`,
    lost: `the record of ${Datacenter} lost uses${until}`,
    paused: `no server of ${Datacenter} kept the record for a time${until}`,
    exported: 'the service is exported to a peer, whose lookups are not seen',
    datacenter: `datacenter ${Datacenter} did not report: ${reason}`,
  }
  return `Incomplete: ${texts[Kind] ?? Kind}.`
}

/** Why there is no record, if that is what the error means. */
export function whyNoRecord(error: unknown): string | undefined {
  if (error instanceof ApiError && error.status === 404)
    return 'the agent runs Consul or an earlier release, which keeps no record of use'
  if (errorOfResponse(error)?.kind === 'unknown-method')
    return 'the servers run Consul or an earlier release, which keeps no record of use'
  return undefined
}

/** @throws the error, with a plain reason if the agent or the servers keep no record */
export function explainNoRecord(error: unknown): never {
  const reason = whyNoRecord(error)
  throw reason === undefined ? error : new Error(reason)
}
