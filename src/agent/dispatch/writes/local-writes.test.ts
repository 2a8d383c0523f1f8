import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { anEntry, makeCluster } from '../../../../test/support/cluster.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { methods } from '../../../core/methods/index.ts'
import type { Write } from '../../../core/methods/table.ts'
import { nodeHost } from '../../../host/node.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import type { Command } from '../../../model/command.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import { RevocableToken, staticToken } from '../../acl/resolved-token.ts'
import { LocalWrites, type LocalWritesDeps } from './local-writes.ts'
import { runOnce } from './run-once.ts'
import { makeWriteQueues } from './write-queue.ts'

for (const isAllowed of [true, false]) {
  test(`a write whose token ${isAllowed ? 'keeps' : 'loses'} its permission between two steps`, async () => {
    const { store, env, apply } = makeCluster()
    const tokens = [{ ...allowAll }, { all: false, allowed: () => isAllowed }].map(
      (each) => new RevocableToken(each, EMPTY_TOKEN),
    )
    const host = nodeHost(silentLog)
    const deps = {
      host,
      config: { rpcHoldTimeout: 7000 },
      store,
      env,
      replica: { propose: async (command: Command) => apply(command) },
      kvRestores: { conflict: () => undefined },
      writeQueues: makeWriteQueues(host),
      resolveToken: () => tokens[0],
    }
    const method = methods['ConfigEntry.Apply'] as Write<'ConfigEntry.Apply'>
    const interrupted: typeof method = {
      ...method,
      *proposeInSteps(...inputs) {
        const proposal = yield* method.proposeInSteps!(...inputs)
        yield
        tokens[0] = tokens[1]!
        return proposal
      },
    }
    const Entry = completeEntry({ Kind: 'service-defaults', Name: 'web' })
    const reply = new LocalWrites(deps as unknown as LocalWritesDeps, { ready: true }).call(
      'ConfigEntry.Apply',
      interrupted,
      { Op: 'upsert', Entry },
      {},
    )
    await (isAllowed ? reply : assert.rejects(reply, { code: 'permission-denied' }))
    assert.equal(store.count('config-entries'), Number(isAllowed))
  })
}

test('a caller that may write nothing cannot have the leader log a fence', async () => {
  const { store, env } = makeCluster()
  const host = nodeHost(silentLog)
  const args = { Ops: [{ ...NO_TXN_OP, KV: { Verb: 'set' as const, DirEnt: anEntry({ Key: 'denied' }) } }] }
  async function fencesFor(policy: string): Promise<boolean[]> {
    const permitted: Promise<boolean>[] = []
    const ask = (_id: unknown, isPermitted: () => Promise<boolean>) => void permitted.push(isPermitted())
    const resolveToken = () => staticToken(tokenWith(rule('key', 'own', policy)))
    const exactlyOnce = { admit: ask, fence: ask }
    const deps = {
      host,
      config: {},
      store,
      env,
      methods,
      writeQueues: makeWriteQueues(host),
      resolveToken,
      exactlyOnce,
    }
    const writes = new LocalWrites(deps as never, { ready: true })
    await runOnce(deps as never, 'Txn.Apply', args, { writeId: {} as never }, (context) =>
      writes.call('Txn.Apply', methods['Txn.Apply'] as Write<'Txn.Apply'>, args, context),
    )
    return Promise.all(permitted)
  }
  assert.deepEqual([await fencesFor('write'), await fencesFor('read')], [[true, true], [false]])
})
