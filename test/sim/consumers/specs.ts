/** The consumers of a run. */
import type { Cluster } from './cluster.ts'
import type { ConsumerSpec } from './consumer.ts'
import { dnsLookups } from './dns.ts'
import { NO_ITEMS, type Token } from './history.ts'
import { aliasCheck, blocking, changeFeed, eventStream, polling } from './http.ts'
import { READS, type View } from './reads.ts'
import { xdsStream } from './xds.ts'

/** `acl.token_ttl`, which bounds a revocation on an agent that has lost the server that reports changes. */
const TOKEN_TTL_MS = 30_000

/** @param tokens the first is never changed */
export function consumerSpecs(cluster: Cluster, tokens: Token[], defaultToken: Token): ConsumerSpec[] {
  const { client, secondary } = cluster
  const { kv, key, check, web, connect, config } = READS
  const specs: ConsumerSpec[] = []
  type Options = Partial<ConsumerSpec>
  for (const at of [client, cluster.pick(cluster.servers)]) {
    const add = (kind: string, read: ConsumerSpec['read'], follow: ConsumerSpec['follow'], options?: Options) =>
      specs.push({ kind, at, read, follow, token: cluster.pick(tokens), ...options })
    const stale = { mayGoBack: true }
    for (const read of [kv, key, web, connect, config]) {
      add('blocking query', read, blocking(''))
      add('stale blocking query', read, blocking('&stale'), stale)
      add('event stream', read, eventStream)
    }
    for (const read of [web, connect]) {
      add('cached blocking query', read, blocking('&cached'), stale)
      add('cached read', read, polling('&cached'), stale)
    }
    for (const read of [key, web]) add('stale read', read, polling('&stale'), stale)
    add(cluster.usesDnsCache ? 'cached DNS' : 'DNS', web, dnsLookups, { ...stale, token: defaultToken })
    add('change feed', kv, changeFeed(''), { token: tokens[0]! })
    add('stale change feed', kv, changeFeed('&stale'), { token: tokens[0]! })
    // A mirror keeps the keys that its token can no longer read, and lacks those that it could not.
    add('change feed', kv, changeFeed(''), { token: tokens[1]!, expected: onlyDenial })
    add('alias check', check, aliasCheck, { expected: withoutErrors, backoffMs: 60_000 })
    add('xDS stream', connect, xdsStream, { revocationMs: TOKEN_TTL_MS })
  }
  for (const token of tokens) {
    const replica = { at: secondary, read: config, token, revocationMs: TOKEN_TTL_MS }
    specs.push({ ...replica, kind: 'replica', follow: blocking('') })
  }
  return specs
}

function onlyDenial(fresh: View): View | undefined {
  return fresh === 'unknown token' ? fresh : undefined
}

function withoutErrors(fresh: View): View {
  return typeof fresh === 'string' ? NO_ITEMS : fresh
}
