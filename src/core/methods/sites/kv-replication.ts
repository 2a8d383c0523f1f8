/** Declares and removes replicated KV prefixes. The other methods have handlers (agent/server/kv-replication). */
import { quoteGo } from '../../../base/go/quote.ts'
import { REPLICATED_PREFIXES_MAX } from '../../../base/limits/table.ts'
import { callerError } from '../../../model/errors.ts'
import { overlap, replicatedPrefixError } from '../../../model/sites/kv-replication.ts'
import { denied } from '../../acl/denied.ts'
import { readsAllKeys } from '../../acl/readable-keys.ts'
import { declarations, declareCommand, findDeclaration, removeCommand } from '../../store/sites/declarations.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'
import { grantFor } from './declarations.ts'

export const kvReplicationMethods = {
  'KVReplication.Apply': {
    kind: 'write',
    serialized: 'declarations',
    propose(txn, { Op, Prefix }, authorizer, env) {
      requirePermission(authorizer, 'operator', 'write', '')
      const isDeclared = findDeclaration(txn, 'prefix', Prefix) !== undefined
      if (Op === 'delete')
        return isDeclared ? { command: removeCommand(env.datacenter, 'prefix', Prefix) } : { response: false }
      if (Op !== 'set') throw refused(`Invalid replication operation ${quoteGo(Op)}`)
      const error = replicatedPrefixError(Prefix)
      if (error !== undefined) throw refused(error)
      // The local tokens of other datacenters can read the copies.
      if (!readsAllKeys(authorizer, Prefix)) throw denied(authorizer, 'key', 'read', Prefix)
      // Another write of the row would start every copy anew (`declaredAt`).
      if (isDeclared) return { response: true }
      const declared = declarations(txn, 'prefix')
      const other = declared.find((each) => overlap(each.Prefix, Prefix))?.Prefix
      if (other !== undefined) {
        const message = `Prefix ${quoteGo(Prefix)} overlaps the replicated prefix ${quoteGo(other)}: remove that first`
        throw callerError('prefix-overlap', message)
      }
      if (declared.length >= REPLICATED_PREFIXES_MAX)
        throw refused(`At most ${REPLICATED_PREFIXES_MAX} prefixes can be replicated: declare a common one`)
      const declaration = { Prefix, Origin: env.datacenter, ...grantFor(undefined, env) }
      return { command: declareCommand(env.datacenter, 'prefix', Prefix, declaration) }
    },
    reply: () => true,
  },
  'KVReplication.List': { kind: 'handler' },
  'KVReplication.Pull': { kind: 'handler' },
} satisfies Partial<MethodTable>
