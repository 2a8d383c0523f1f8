/** What the names of uses stand for, and how they are merged. */
import type { UseKind } from '../../model/cluster/use.ts'

export const NAME_CHARS_MAX = 256

export const isOfKeys = (kind: UseKind): boolean =>
  kind === 'key' || kind === 'prefix' || kind === 'key-names' || kind === 'some-keys'

/** Whether the row says that a token is kept somewhere, and not that it was sent. */
export const isStored = (kind: UseKind): boolean =>
  kind === 'agent-token' || kind === 'instance' || kind === 'check' || kind === 'query'

/** The next less detailed subject that includes this one; undefined if there is none. */
export function coarser(kind: UseKind, name: string): { kind: UseKind; name: string } | undefined {
  if (kind === 'service') return { kind: 'some-services', name: '' }
  if (isStored(kind)) return { kind: 'request', name: '' }
  if (!isOfKeys(kind) || (kind === 'some-keys' && name === '')) return undefined
  const folder = name.slice(0, name.indexOf('/') + 1)
  return { kind: 'some-keys', name: kind === 'some-keys' && folder === name ? '' : folder }
}
