/**
 * Every kind of write is linearizable, whichever server fails meanwhile: an acknowledged one is applied once, and a
 * refused one never. At a healthy agent none fails, and one whose caller has left is not applied after that agent's
 * next. Whole agents run in virtual time, and the results of their calls are compared with those of the same methods on
 * one store (writes/model.ts).
 *
 * PROCONSUL_SIM_SEEDS=N runs each fault with N seeds, from PROCONSUL_SIM_SEED on.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { methods } from '../../src/core/methods/index.ts'
import { isRepeatable } from '../../src/model/method-traits.ts'
import type { Method } from '../../src/model/rpc.ts'
import { sampled } from '../support/gate.ts'
import { FAULTS, type Fault, simulate } from './writes/run.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_SIM_SEED ?? 1)
const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? 1)

/**
 * The handlers that are not repeated, and that the model lacks. acknowledgements.test.ts checks that a deposed leader
 * runs none of those that need the leader.
 */
const NOT_MODELLED: Record<string, Method[]> = {
  'they only read': ['ACL.Authorize', 'ACL.ReplicationStatus', 'ACL.WatchChanges', 'Operator.Diagnose'],
  'their effect is outside the store': [
    'ACL.OIDCAuthURL',
    ...(['Callers.Confirm', 'Callers.Merge', 'Callers.Report'] as const),
    'History.Notify',
    'Internal.EventFire',
    'Internal.KeyringOperation',
    'Operator.RaftRemovePeerByAddress',
    'Operator.RaftRemovePeerByID',
    'Operator.ReplicaStep',
    'Operator.TransferLeader',
  ],
  'it is acknowledged before it is stored, as in Consul': ['Coordinate.Update'],
  'it needs a failed server, as in test/system/sim/missing-servers.test.ts': ['Operator.DismissServer'],
  'they need enrolled servers, as in test/system/enrollment': [
    'Enrollment.Describe',
    'Enrollment.Join',
    'Enrollment.Refresh',
    'Operator.JoinTokenCreate',
    'Operator.JoinTokenRevoke',
    'Operator.RemoveNode',
    'Operator.Rotate',
    'Operator.RotationStatus',
    'Operator.ConfirmNodes',
  ],
  'it succeeds once in the life of a cluster': ['ACL.BootstrapTokens'],
  'they need signatures, an identity provider or a peer': [
    'ACL.Login',
    'ACL.Logout',
    'ACL.OIDCCallback',
    'AutoConfig.InitialConfiguration',
    'AutoEncrypt.Sign',
    'ConnectCA.ConfigurationSet',
    'ConnectCA.SignIntermediate',
    'Peering.Establish',
    'Peering.GenerateToken',
  ],
}

const succeeded = new Set<Method>()

/** Two of these run with ACLs, and one without. */
const IN_GATE: Fault[] = ['a leader that is paused and cut off', 'a leader that is cut off', 'leadership transfers']

for (const [fault] of sampled(FAULTS, IN_GATE)) {
  const position = Object.keys(FAULTS).indexOf(fault)
  test(`all writes are linearizable under ${fault}`, { timeout: 120_000 * SEEDS }, async () => {
    for (let count = 0; count < SEEDS; count++) {
      // Neighbouring seeds differ in whether ACLs are enabled.
      const seed = FIRST_SEED + position + count
      const outcome = await simulate(fault, seed)
      assert.equal(
        outcome.violations.length,
        0,
        `PROCONSUL_SIM_SEED=${seed - position}\n${outcome.violations.join('\n')}`,
      )
      for (const method of outcome.succeeded) succeeded.add(method)
    }
  })
}

test('those runs have checked every method that writes', () => {
  const exempt = Object.values(NOT_MODELLED).flat()
  const unchecked = (Object.keys(methods) as Method[]).filter(
    (method) => !isRepeatable(method) && !succeeded.has(method),
  )
  assert.deepEqual(unchecked.sort(), exempt.sort(), 'add the method to a subject in test/sim/writes')
  assert.deepEqual(
    exempt.filter((method) => methods[method].kind === 'write'),
    [],
  )
})
