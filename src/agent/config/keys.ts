/**
 * Every key that a configuration file may contain, as of Consul 1.16.4 (agent/config/config.go and deprecated.go). The
 * decoder's shape, the defaults, the warnings about keys without effect, the fields that a reload passes on and the
 * key reference (`npm run docs`) all derive from the declarations in `keys/`.
 */

import { replaced, type Shape, type StructShape, struct } from './input/shapes.ts'
import { ACL_KEYS } from './keys/acl.ts'
import { AGENTLESS_KEYS } from './keys/agentless.ts'
import { BACKUP_KEYS } from './keys/backup.ts'
import { DEPRECATED_KEYS } from './keys/deprecated.ts'
import { ENROLLMENT_KEYS } from './keys/enrollment.ts'
import { HISTORY_KEYS } from './keys/history.ts'
import { INACTIVE_KEYS } from './keys/inactive.ts'
import { INTERFACE_KEYS } from './keys/interfaces.ts'
import type { ConfigKey, RenamedKey } from './keys/key.ts'
import { NETWORK_KEYS } from './keys/network.ts'
import { NODE_KEYS } from './keys/node.ts'
import { SERVER_KEYS } from './keys/server.ts'
import { TELEMETRY_KEYS } from './keys/telemetry.ts'
import { TLS_KEYS } from './keys/tls.ts'

const DECLARATIONS = [
  ...NODE_KEYS,
  ...NETWORK_KEYS,
  ...SERVER_KEYS,
  ...BACKUP_KEYS,
  ...HISTORY_KEYS,
  ...AGENTLESS_KEYS,
  ...ACL_KEYS,
  ...TLS_KEYS,
  ...ENROLLMENT_KEYS,
  ...INTERFACE_KEYS,
  ...TELEMETRY_KEYS,
  ...DEPRECATED_KEYS,
  ...INACTIVE_KEYS,
]

/** The fields of `RuntimeConfig` that are built from reloadable keys. */
export type ReloadableField = NonNullable<Exclude<(typeof DECLARATIONS)[number], RenamedKey>['reload']>

/** By dotted name, without the deprecated names. */
export const KEYS: ReadonlyMap<string, ConfigKey<ReloadableField>> = new Map(
  DECLARATIONS.flatMap((key) => ('renamedTo' in key ? [] : [[key.name, key] as const])),
)

/** Sorted by name. */
export const RENAMED_KEYS: readonly RenamedKey[] = DECLARATIONS.filter((key) => 'renamedTo' in key).sort((a, b) =>
  a.name < b.name ? -1 : 1,
)

/** Blocks that a later source replaces as a whole instead of key by key, because Consul holds them by pointer. */
const REPLACED_BLOCKS = new Set(['audit', 'cloud', 'dns_config.soa', 'locality', 'raft_boltdb'])
const SCALAR_ORDER: readonly Shape[] = ['string', 'bool', 'int', 'float']

/** The shape of a whole file. */
export const CONFIG_SHAPE: StructShape = buildShape()

/**
 * Builds the shape from the key declarations. Field order matters: it breaks ties between spelling suggestions, and the
 * recorded interop test cases are generated from it. Within a block it is the declaration order. The top level, which
 * spans all files in `keys/`, is sorted by type and name.
 */
function buildShape(): StructShape {
  const root = struct({})
  for (const key of DECLARATIONS) {
    const parts = key.name.split('.')
    let block = root
    for (const [i, part] of parts.slice(0, -1).entries()) {
      if (!block.fields.has(part)) {
        block.fields.set(part, REPLACED_BLOCKS.has(parts.slice(0, i + 1).join('.')) ? replaced(struct({})) : struct({}))
      }
      block = block.fields.get(part) as StructShape
    }
    if (block.fields.has(parts.at(-1)!)) throw new Error(`configuration key ${key.name} is declared twice`)
    block.fields.set(parts.at(-1)!, ('renamedTo' in key ? KEYS.get(key.renamedTo)! : key).shape)
  }
  const sorted = [...root.fields].sort(
    ([nameA, a], [nameB, b]) => SCALAR_ORDER.indexOf(a) - SCALAR_ORDER.indexOf(b) || (nameA < nameB ? -1 : 1),
  )
  return { ...root, fields: new Map(sorted), aliases: { non_voting_server: 'read_replica' } }
}
