/** Looks up one `provider=` or `exec=` address, within a deadline, and keeps secrets out of its error. */

import { withoutSecret } from '../../../base/logging/secrets.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { untilAborted } from '../../../host/sleep.ts'
import { parseAutoJoin, USE_EXEC } from '../../config/blocks/auto-join.ts'
import { secretsIn } from '../../config/input/secrets.ts'
import { PROCONSUL_VERSION } from '../../config/version.ts'
import { discoverByCommand } from './exec.ts'
import type { ProviderDeps } from './provider.ts'
import { PROVIDERS } from './providers.ts'

const LOOKUP_MS_MAX: Millis = 120_000
/** Each address costs a connection and a state exchange. */
const ADDRESSES_MAX = 1_000
const ERROR_LENGTH_MAX = 1_024

export async function lookUp(source: string, given: Omit<ProviderDeps, 'hide' | 'userAgent'>): Promise<string[]> {
  const parsed = parseAutoJoin(source)
  if (parsed.kind === 'invalid') throw new Error(`discover: ${parsed.error}`)
  const { host, log } = given
  const name = parsed.kind === 'exec' ? 'exec' : parsed.name
  const secrets = new Set(secretsIn(source))
  const deadline = new AbortController()
  const cancel = host.wake(host.now() + LOOKUP_MS_MAX, () => deadline.abort())
  const signal = AbortSignal.any([given.signal, deadline.signal])
  const deps = { ...given, signal, userAgent: `Proconsul/${PROCONSUL_VERSION}`, hide: secrets.add.bind(secrets) }

  async function run(): Promise<string[]> {
    if (parsed.kind === 'exec') return discoverByCommand(parsed.command, deps)
    if (parsed.kind !== 'provider') throw new Error(`unsupported provider: ${USE_EXEC}`)
    const provider = await PROVIDERS[parsed.name]()
    signal.throwIfAborted()
    return provider(parsed.args, deps)
  }

  try {
    signal.throwIfAborted()
    // Not every step of a provider can be cancelled: reading a file, for example.
    const found = [...new Set(await untilAborted(run(), signal))]
    if (found.length > ADDRESSES_MAX) log.warn(`discover-${name}: using ${ADDRESSES_MAX} of ${found.length} addresses`)
    return found.slice(0, ADDRESSES_MAX)
  } catch (error) {
    const reason = deadline.signal.aborted ? `no result within ${LOOKUP_MS_MAX / 1000}s` : messageOf(error)
    // Redacted before it is shortened, which could cut a secret in two.
    throw new Error(`discover-${name}: ${log.secrets.redact(redact(reason, secrets)).slice(0, ERROR_LENGTH_MAX)}`)
  } finally {
    cancel()
    // Ends the requests that are still in flight after a failure.
    deadline.abort()
  }
}

/** Servers echo credentials as they received them, which may be percent-encoded. */
function redact(text: string, secrets: Iterable<string>): string {
  return [...secrets]
    .flatMap((secret) => [
      secret,
      encodeURIComponent(secret.toWellFormed()),
      `${new URLSearchParams({ '': secret })}`.slice(1),
    ])
    .sort((a, b) => b.length - a.length)
    .reduce(withoutSecret, text)
}
