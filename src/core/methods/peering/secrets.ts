/**
 * The acceptor's side of `ExchangeSecret`: replaces a token's one-time secret with a pending stream secret. Source:
 * Consul's agent/grpc-external/services/peerstream/stream_resources.go.
 */
import { secretsEqual } from '../../../base/logging/secrets.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type ExchangeSecretRequest, INVALID_ESTABLISHMENT_SECRET, NO_SECRETS } from '../../../model/peering/peering.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { isActive } from '../../store/peering/peering.ts'
import type { MethodTable } from '../table.ts'

export function isEstablishmentSecret(txn: ReadTxn, { PeerID, EstablishmentSecret }: ExchangeSecretRequest): boolean {
  const peering = txn.get('peerings', fold(PeerID))
  const expected = txn.get('peering-secrets', fold(PeerID))?.Establishment?.SecretID ?? ''
  return peering !== undefined && isActive(peering) && secretsEqual(expected, EstablishmentSecret)
}

export const peeringSecretMethods = {
  'Peering.ExchangeSecret': {
    kind: 'write',
    serialized: 'peering',
    propose(txn, request, _authorizer, env) {
      if (!isEstablishmentSecret(txn, request)) throw new ConsulError('permission-denied', INVALID_ESTABLISHMENT_SECRET)
      const { PeerID, EstablishmentSecret } = request
      const ExchangeSecret = { EstablishmentSecret, PendingStreamSecret: env.uuid() }
      return {
        command: { type: 'PeeringSecretsWrite', body: { ...NO_SECRETS, PeerID, ExchangeSecret } },
        done: { StreamSecret: ExchangeSecret.PendingStreamSecret },
      }
    },
    errorPrefix: 'failed to persist peering secret: ',
    reply: () => ({ StreamSecret: '' }),
  },
} satisfies Partial<MethodTable>
