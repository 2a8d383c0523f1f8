/** Which `Open` messages an acceptor admits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../model/command.ts'
import {
  deletionOf,
  NO_PEERING,
  NO_SECRETS,
  type Peering,
  type PeeringSecretsRequest,
  TERMINATED,
} from '../../model/peering/peering.ts'
import { memoryRows } from '../store/engine/memory.ts'
import { makeStore } from '../store/store.ts'
import { admit } from './admission.ts'

const uuid = (n: number) => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`
const ID = uuid(1)
const ROW: Peering = { ...NO_PEERING, ID, Name: 'west' }
const Remote = { Partition: '', Datacenter: 'dc2', Locality: null }

function setUp(row = ROW) {
  const store = makeStore(memoryRows())
  const apply = (command: Command) => store.apply(store.applied + 1, command).result.kind
  const write = (Peering: Peering) => apply({ type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  const secrets = (request: Partial<PeeringSecretsRequest>) =>
    assert.equal(apply({ type: 'PeeringSecretsWrite', body: { ...NO_SECRETS, PeerID: ID, ...request } }), 'done')
  const open = (StreamSecretID: string, PeerID = ID) =>
    store.read((txn) => admit(txn, { PeerID, StreamSecretID, Remote }))
  write(row)
  return {
    apply,
    write,
    secrets,
    open,
    stored: () => store.read((txn) => txn.get('peerings', ID))!,
    exchange(EstablishmentSecret: string, PendingStreamSecret: string) {
      secrets({ GenerateToken: { EstablishmentSecret } })
      secrets({ ExchangeSecret: { EstablishmentSecret, PendingStreamSecret } })
    },
    /** Applies a promotion. */
    outcome(secret: string, PeerID = ID): string {
      const admission = open(secret, PeerID)
      if (admission.kind === 'promote') apply(admission.command)
      return admission.kind === 'refuse'
        ? `${admission.end.cause}${admission.terminated ? ', terminated' : ''}`
        : admission.kind
    },
  }
}

test('only a stream secret opens a stream, and the first use of a new one voids the old', () => {
  const { exchange, secrets, outcome, stored } = setUp()
  secrets({ GenerateToken: { EstablishmentSecret: uuid(9) } })
  assert.deepEqual(
    [outcome(''), outcome(uuid(9)), outcome('', ''), outcome('', 'junk')],
    ['denied', 'denied', 'invalid', 'invalid'],
  )
  exchange(uuid(10), uuid(11))
  assert.deepEqual(
    [outcome(''), outcome(uuid(11)), outcome(uuid(11)), outcome('')],
    ['denied', 'promote', 'accept', 'denied'],
  )
  assert.deepEqual(stored().Remote, Remote)
  exchange(uuid(20), uuid(21))
  assert.deepEqual([outcome(uuid(11)), outcome(uuid(21)), outcome(uuid(11))], ['accept', 'promote', 'denied'])
})

test("a dialer's own secret opens no stream to it", () => {
  const { secrets, outcome } = setUp({ ...ROW, PeerID: uuid(2), PeerServerAddresses: ['10.0.0.1:8503'] })
  secrets({ Establish: { ActiveStreamSecret: uuid(11) } })
  assert.equal(outcome(uuid(11)), 'invalid')
})

test('a promotion does not revive a terminated peering, and a deleted one is announced', () => {
  const { apply, write, exchange, open, outcome, stored } = setUp()
  exchange(uuid(10), uuid(11))
  const admission = open(uuid(11))
  assert.ok(admission.kind === 'promote')
  apply({ type: 'PeeringTerminateByID', body: { ID } })
  apply(admission.command)
  assert.deepEqual([stored().State, outcome(uuid(11))], [TERMINATED, 'inactive'])
  write(deletionOf(ROW, 1_000))
  assert.equal(outcome(uuid(11)), 'inactive, terminated')
})
