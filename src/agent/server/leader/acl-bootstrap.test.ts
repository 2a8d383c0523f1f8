/** Which histories of a datacenter leave the ACL bootstrap open, once its leader has initialized it as the primary. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { policyUpserts, tokenUpserts } from '../../../core/leader/acl-upserts.ts'
import { nodeTokenCommand } from '../../../core/methods/acl/node-token.ts'
import { bootstrapResetIndex } from '../../../core/store/acl/bootstrap-reset.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import type { Command } from '../../../model/command.ts'
import { AclInitDuty } from './acl.ts'

const SECRET = '11111111-1111-1111-1111-111111111111'

class Datacenter {
  readonly store = makeStore(memoryRows())
  /** The number of further writes before the leader crashes. */
  writesLeft = Number.POSITIVE_INFINITY

  async lead(primaryDatacenter: string, { initialManagement = '', knowsPrimary = false, hasConsul = false } = {}) {
    this.pass(2)
    await new AclInitDuty({
      config: { acl: { enabled: true, initialManagement } as never, datacenter: 'own', primaryDatacenter },
      host: { date: () => 0, random: seededRandom(1) },
      store: this.store,
      replica: { propose: async (command) => this.#apply(command) },
      olderServer: () => undefined,
      newerServer: () => hasConsul,
      knowsPrimary: () => knowsPrimary,
      log: silentLog,
    }).prepare()
  }

  pass(entries: number): void {
    this.store.advance(this.store.applied + entries)
  }

  /** Without a leader's mark, as Consul and Proconsul 0.3.0 do. */
  async replicate({ policies = 2, tokens = false }): Promise<void> {
    const primary = new Datacenter()
    await primary.lead('own', { initialManagement: SECRET })
    const commands = primary.store.read((txn) => [
      ...policyUpserts(txn, [...txn.prefix('acl-policies', '')].slice(0, policies)),
      ...(tokens ? tokenUpserts(txn, [...txn.prefix('acl-tokens', '')]) : []),
    ])
    for (const command of commands) assert.equal(this.#apply(command).result.kind, 'done')
  }

  #apply(command: Command) {
    if (this.writesLeft-- <= 0) throw new Error('crashed')
    return this.store.apply(this.store.applied + 1, command)
  }
}

type History = (dc: Datacenter) => unknown

const OPEN: Record<string, History> = {
  'a new cluster': () => {},
  'a cluster that has run without ACLs': (dc) => dc.pass(1000),
  'a new cluster with Consul servers': (dc) => dc.lead('own', { hasConsul: true }),
  'a cluster that has waited long for its bootstrap': (dc) => dc.lead('own').then(() => dc.pass(1000)),
  'a new cluster that has named a primary which does not exist': (dc) => dc.lead('typo'),
  async 'a new cluster that an agent has joined by auto_config'(dc) {
    await dc.lead('own')
    const { env } = makeCluster()
    const command = dc.store.read((txn) => nodeTokenCommand(txn, 'web', 'Auto Config Token for Node "web"', env))
    assert.equal(dc.store.apply(dc.store.applied + 1, command).result.kind, 'done')
  },
  async 'a new cluster whose first leader has crashed'(dc) {
    dc.writesLeft = 1
    await assert.rejects(dc.lead('own'))
    dc.writesLeft = Number.POSITIVE_INFINITY
  },
}

const CLOSED: Record<string, History> = {
  'has replicated tokens': (dc) => dc.replicate({ policies: 1, tokens: true }),
  'has replicated only the built-in policies': (dc) => dc.replicate({}),
  'has replicated the one built-in policy of Consul 1.8': (dc) =>
    dc.replicate({ policies: 1 }).then(() => dc.pass(100)),
  'has replicated nothing': (dc) => dc.lead('first', { knowsPrimary: true }),
  'has only the server token of Consul': (dc) => dc.lead('first', { hasConsul: true }),
}

async function resetIndexAfter(history: History): Promise<number> {
  const dc = new Datacenter()
  await history(dc)
  await dc.lead('own')
  return dc.store.read(bootstrapResetIndex)
}

for (const [name, history] of Object.entries(OPEN))
  test(`${name} can bootstrap`, async () => assert.equal(await resetIndexAfter(history), 0))

for (const [name, history] of Object.entries(CLOSED))
  test(`a former secondary that ${name} needs a reset`, async () => assert.ok((await resetIndexAfter(history)) > 0))
