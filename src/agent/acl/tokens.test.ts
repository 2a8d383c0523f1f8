import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { CarryOver } from '../../base/carry-over.ts'
import { silentLog } from '../../base/logging/log.ts'
import { type AclConfig, TOKEN_KINDS, type TokenKind } from '../config/blocks/acl.ts'
import { settingsOf } from '../enrollment/auto-config/persist.ts'
import { openTokens, type TokensDeps } from './tokens.ts'

type Tokens = Partial<Record<TokenKind, string>>
const FILE = 'acl-tokens.json'

function configured(tokens: Tokens, tokenPersistence?: boolean): AclConfig {
  const all = Object.fromEntries(TOKEN_KINDS.map((kind) => [kind, tokens[kind] ?? '']))
  return { tokenPersistence, tokens: all } as AclConfig
}

/** An agent's disk and timers, which outlast its runs. */
function machine(files: Record<string, string> = {}) {
  const timers = new Set<() => void>()
  const faults = { read: false, write: false }
  const check = (fails: boolean) => assert.ok(!fails, 'disk fault')
  const disk: TokensDeps['disk'] = {
    async readFile(name) {
      check(faults.read)
      return files[name] === undefined ? undefined : Buffer.from(files[name])
    },
    async writeFile(name, bytes) {
      check(faults.write)
      files[name] = Buffer.from(bytes).toString()
    },
    async removeFile(name) {
      check(faults.write)
      delete files[name]
    },
  }
  const wake = (_at: number, run: () => void) => {
    timers.add(run)
    return () => void timers.delete(run)
  }
  const start = (acl: AclConfig, more?: Partial<TokensDeps>) =>
    openTokens(acl, { disk, host: { log: silentLog, now: () => 0, wake }, ...more })
  return { files, faults, timers, start }
}

suite('agent tokens', () => {
  test('a reload applies the configured tokens and reports those that changed', async () => {
    const tokens = await machine().start(configured({ agent: 'a1', default: 'd' }))
    const changed: TokenKind[] = []
    tokens.onChange((kind) => changed.push(kind))
    await tokens.configure(configured({ agent: 'a2', default: 'd' }))
    assert.deepEqual([tokens.get('agent'), tokens.get('default'), changed], ['a2', 'd', ['agent']])
  })

  test('reads the token file of an older Consul', async () => {
    const { start } = machine({ [FILE]: '{"agent_master":"m"}' })
    assert.equal((await start(configured({}, true))).get('agent_recovery'), 'm')
  })
})

suite('a token set at runtime, by default', () => {
  const config = configured({ agent: 'from-config' })

  test('survives a reload, a restart in place, and a stop and start', async () => {
    const { start, files } = machine()
    const carryOver = new CarryOver()
    const tokens = await start(config, { carryOver })
    for (const kind of TOKEN_KINDS) await tokens.set(kind, `api-${kind}`)
    await tokens.configure(config)
    const restarted = await start(config, { carryOver: new CarryOver(carryOver.save()) })
    await restarted.configure(config)
    for (const run of [tokens, restarted, await start(config)])
      for (const kind of TOKEN_KINDS) assert.equal(run.get(kind), `api-${kind}`)
    assert.doesNotMatch(files[FILE]!, /from-config/)
  })

  for (const by of ['reload', 'start']) {
    test(`ends for good when a ${by} finds another configured token of its kind`, async () => {
      const { start } = machine()
      let tokens = await start(config)
      await tokens.set('agent', 'api')
      await tokens.set('dns', 'api')
      const changed = configured({ agent: 'rotated' })
      if (by === 'reload') await tokens.configure(changed)
      else tokens = await start(changed)
      assert.deepEqual([tokens.get('agent'), tokens.get('dns')], ['rotated', 'api'])
      const reverted = await start(config)
      assert.deepEqual([reverted.get('agent'), reverted.get('dns')], ['from-config', 'api'])
    })
  }

  test('is withdrawn by an empty one', async () => {
    const { start, files } = machine()
    const tokens = await start(config)
    await tokens.set('agent', 'api')
    await tokens.set('agent', '')
    assert.deepEqual([tokens.get('agent'), files], ['', {}])
    await tokens.configure(config)
    assert.equal(tokens.get('agent'), 'from-config')
  })

  test('is not taken from a file that Consul has left, which stays as it is', async () => {
    const { start, files } = machine({ [FILE]: '{"default":"stale"}' })
    const tokens = await start(config)
    await tokens.configure(config)
    assert.deepEqual([tokens.get('default'), files[FILE]], ['', '{"default":"stale"}'])
    await tokens.set('dns', 'api')
    assert.equal((await start(config)).get('default'), '')
  })

  test('is stored when a program that had it only in memory hands it over', async () => {
    const { start } = machine()
    const handed = { 'agent-tokens': [{ kind: 'dns', secret: 'api', configured: '' }] }
    await start(config, { carryOver: new CarryOver(handed) })
    assert.equal((await start(config)).get('dns'), 'api')
  })

  test('is compared with the token from auto-config once that is known', async () => {
    const { start } = machine()
    await (await start(config)).set('agent', 'api')
    const tokens = await start(configured({}), { isIncomplete: true })
    await tokens.completeConfig(config)
    assert.deepEqual([tokens.get('agent'), (await start(config)).get('agent')], ['api', 'api'])
    await tokens.completeConfig(configured({ agent: 'issued anew' }))
    assert.equal(tokens.get('agent'), 'issued anew')
    assert.deepEqual(settingsOf({ ACL: { EnableTokenPersistence: false } }), { acl: {} })
  })

  test('applies while the disk is full, and is stored once it has space', async () => {
    const { start, faults, timers } = machine()
    const tokens = await start(config)
    faults.write = true
    await tokens.set('dns', 'api')
    await tokens.configure(config)
    assert.deepEqual([tokens.get('dns'), timers.size], ['api', 1])
    faults.write = false
    for (const run of [...timers]) run()
    assert.deepEqual([(await start(config)).get('dns'), timers.size], ['api', 0])
    faults.write = true
    await tokens.set('dns', 'other')
    tokens.stop()
    assert.equal(timers.size, 0)
  })

  test('an unreadable or corrupt file does not prevent the start', async () => {
    const { start, faults } = machine({ [FILE]: 'null' })
    assert.equal((await start(config)).get('agent'), 'from-config')
    faults.read = true
    assert.equal((await start(config)).get('agent'), 'from-config')
  })
})

suite('enable_token_persistence', () => {
  test('with false, nothing is stored, and a reload drops the token', async () => {
    const { start, files } = machine()
    await (await start(configured({}))).set('dns', 'kept')
    const config = configured({ agent: 'file' }, false)
    const tokens = await start(config)
    await tokens.set('agent', 'api')
    assert.deepEqual([tokens.get('agent'), tokens.get('dns'), files], ['api', '', {}])
    await tokens.configure(config)
    assert.equal(tokens.get('agent'), 'file')
  })

  test('with true, the token overrides any configuration, and the file is as in Consul', async () => {
    const { start, files, faults } = machine()
    const tokens = await start(configured({ agent: 'file', default: 'file' }, true))
    await tokens.set('agent', 'api')
    await tokens.set('default', '')
    assert.deepEqual([tokens.get('agent'), tokens.get('default')], ['api', ''])
    const changed = configured({ agent: 'rotated', default: 'file' }, true)
    await tokens.configure(changed)
    for (const run of [tokens, await start(changed)])
      assert.deepEqual([run.get('agent'), run.get('default')], ['api', 'file'])
    assert.deepEqual(JSON.parse(files[FILE]!), { agent: 'api' })
    faults.write = true
    await assert.rejects(tokens.set('agent', 'other'), /disk fault/)
  })

  test('a reload that sets it to true, or removes that, keeps the token', async () => {
    const { start, files } = machine()
    const tokens = await start(configured({}))
    await tokens.set('agent', 'api')
    await tokens.configure(configured({}, true))
    assert.deepEqual(JSON.parse(files[FILE]!), { agent: 'api' })
    await tokens.configure(configured({}))
    assert.equal((await start(configured({}))).get('agent'), 'api')
  })
})
