/**
 * Turns the secrets of recent callers into accessors. It is done for a report, so that requests need not resolve
 * theirs.
 */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Host } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import { isDownPolicy, type ResolvedToken, type ResolveToken } from '../../acl/resolved-token.ts'
import { heaviest } from './ranking.ts'

/** Made-up tokens must not make a report flood the servers. */
export const LOOKUPS_MAX = 256
/** A report is most needed while the servers are slow. */
const LOOKUP_WAIT_MS: Millis = 2000
const DESCRIPTION_CHARS_MAX = 256

export interface TokenName {
  Accessor: string
  Description: string
}

const UNKNOWN: TokenName = { Accessor: '(unknown)', Description: '' }

export interface TokenNamesDeps {
  host: Pick<Host, 'now' | 'scheduler' | 'wake'>
  resolveToken: ResolveToken
}

/**
 * @param weights by secret. The heaviest are resolved first
 * @returns the names by secret, without those that could not be resolved now
 */
export async function tokenNames(
  { host, resolveToken }: TokenNamesDeps,
  weights: ReadonlyMap<string, number>,
  reader: Authorizer,
): Promise<Map<string, TokenName>> {
  const names = new Map<string, TokenName>()
  const lookups: Promise<void>[] = []
  const readsTokens = reader.allowed('acl', 'read', '')

  function found(secret: string, resolved: ResolvedToken): void {
    if (isDownPolicy(resolved)) return
    const { accessor: Accessor = '' } = resolved.authorizer
    const description = readsTokens || Accessor === reader.accessor ? resolved.token?.Description : undefined
    names.set(secret, { Accessor, Description: description?.slice(0, DESCRIPTION_CHARS_MAX) ?? '' })
  }

  function failed(secret: string, error: unknown): void {
    if (error instanceof ConsulError && error.code === 'acl-not-found') names.set(secret, UNKNOWN)
  }

  function resolve(secret: string): void {
    try {
      const resolved = resolveToken(secret)
      if (!(resolved instanceof Promise)) return found(secret, resolved)
      lookups.push(
        resolved.then(
          (later) => found(secret, later),
          (error: unknown) => failed(secret, error),
        ),
      )
    } catch (error) {
      failed(secret, error)
    }
  }

  function* resolveAll(): Slices<void> {
    const first = new Set(yield* heaviest(weights.keys(), LOOKUPS_MAX, (secret) => weights.get(secret)!))
    const slice = new SliceCounter()
    for (const secrets of [first, weights.keys()]) {
      for (const secret of secrets) {
        if (lookups.length >= LOOKUPS_MAX) return
        if (secrets === first || !first.has(secret)) resolve(secret)
        if (slice.full(64)) yield
      }
    }
  }

  await host.scheduler.run(resolveAll())
  await new Promise<void>((done) => {
    const cancel = host.wake(host.now() + LOOKUP_WAIT_MS, done)
    void Promise.all(lookups).then(cancel).then(done)
  })
  // Late lookups must not change the names while they are used.
  return new Map(names)
}
