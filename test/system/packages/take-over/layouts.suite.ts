/**
 * Each layout goes through the installation, a take-over with a failure at each of its steps, a reboot, an upgrade and
 * the way back. strace makes the system call that completes a step fail, or kills the command there.
 */
import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { suite, test } from 'node:test'
import { LAYOUTS, type Layout } from '../layouts/index.ts'
import { systemdUnavailable } from '../systemd-machine.ts'
import { INSTALL, LOCAL, openScene, PEER, put, type Role, type Scene, until } from './scene.ts'

const DROP_INS = '/etc/systemd/system/consul.service.d'
const HOLD = '/run/systemd/system/consul.service.d/take-over.conf'
const DESCRIPTORS_MAX = 64
const MODES = ['error=EIO', 'signal=KILL', 'signal=KILL and a crash'] as const

/** The steps in their order, each with its system call and the path in it. */
function stepsOf({ executable }: Layout): [name: string, call: string, path: string][] {
  const isPinned = executable === '/usr/bin/consul'
  const pin = `${DROP_INS}/proconsul-keep-consul.conf`
  return [
    ['saving Consul', 'rename', `${isPinned ? pin : `${executable}.before-proconsul`}.proconsul-tmp`],
    ['the record', 'rename', '/var/lib/proconsul-take-over/consul.service/record.json.tmp'],
    ['the hold', 'rename', `${HOLD}.proconsul-tmp`],
    ['the conversion', 'rename', '/var/lib/proconsul/node-id.tmp'],
    ['the drop-in', 'rename', `${DROP_INS}/proconsul-take-over.conf.proconsul-tmp`],
    ['the settings', 'rename', '/etc/default/proconsul.proconsul-tmp'],
    isPinned ? ['the executable', 'unlink', pin] : ['the executable', 'rename', `${executable}.proconsul-new`],
  ]
}

/** The command reaches the executable's directory through a descriptor. */
function tracePaths(path: string): string {
  const count = path.startsWith('/usr/') ? DESCRIPTORS_MAX : 0
  const held = Array.from({ length: count }, (_, fd) => `/proc/self/fd/${fd}/${basename(path)}`)
  return [path, ...held].map((each) => `--trace-path=${each}`).join(' ')
}

async function failEachStep(scene: Scene, layout: Layout, role: Role, rotation: number): Promise<void> {
  const { machine, run, serves } = scene
  for (const [at, [name, call, path]] of stepsOf(layout).entries()) {
    const mode = MODES[(at + rotation) % MODES.length]!
    const inject = `--trace=/^${call} --inject=/^${call}:${mode.split(' ')[0]}:when=1 ${tracePaths(path)}`
    const { status, output } = await run(`strace -f -o /dev/null ${inject} proconsul-take-over`)
    assert.notEqual(status, 0, `${name}, ${mode}: ${output}`)
    if (mode === 'error=EIO') {
      assert.match(output, /Consul runs as before|Nothing was changed/)
      await serves('consul')
    }
    if (mode !== 'signal=KILL and a crash') continue
    await machine.reboot({ crash: true })
    // After the drop-in, a server's service is blocked: Consul may no longer start, and Proconsul cannot yet.
    if (role !== 'server' || at <= 4) await serves('consul')
  }
}

/** The service fails before it has started Proconsul. */
async function failTheStart({ machine, sh, run, serves }: Scene): Promise<void> {
  const fails = `[Service]\nExecStartPre=/bin/sh -c 'test -z "$$PROCONSUL_DATA_DIR" || { echo broken; exit 1; }'\n`
  await machine.write(`${DROP_INS}/broken.conf`, fails)
  const { status, output } = await run('proconsul-take-over')
  assert.equal(status, 1, output)
  assert.match(output, /runs as before/)
  await serves('consul')
  await sh(`rm ${DROP_INS}/broken.conf`)
}

export function layouts(role: Role): void {
  suite(`the take-over of a ${role}`, { skip: systemdUnavailable() }, () => {
    for (const [rotation, layout] of LAYOUTS.entries()) {
      test(layout.name, { skip: layout.missing, timeout: 900_000 }, async (t) => {
        const scene = await openScene(t, layout, role)
        const { machine, sh, run, succeeds, serves, pid, files } = scene
        const nodeId = async () => JSON.parse(await sh(`curl -sSf ${LOCAL}/agent/self`)).Config.NodeID
        await serves('consul')
        const before = { pid: await pid(), id: await nodeId(), unit: await sh(`cat ${layout.unitFile}`) }

        assert.match(await succeeds(INSTALL), /sudo proconsul-take-over/)
        const installed = await files()
        assert.match(await succeeds('proconsul-take-over -dry-run'), /Convert \S+ into \/var\/lib\/proconsul/)
        assert.equal(await files(), installed)
        assert.equal(await pid(), before.pid)

        await failEachStep(scene, layout, role, rotation)
        await failTheStart(scene)
        await succeeds('proconsul-take-over')
        await serves('proconsul')
        assert.match((await run('proconsul-take-over')).output, /already been migrated.*status 1/s)

        await machine.reboot()
        await serves('proconsul')
        await succeeds(`${INSTALL}; consul restart`)
        await serves('proconsul')

        await succeeds(`consul migrate go-back ${role === 'server' ? '-data=empty' : ''}`)
        if (role === 'server')
          assert.equal((await sh(`curl -sSf ${PEER}/operator/raft/configuration`)).match(/"Voter": *true/g)?.length, 3)
        await serves('consul')
        await machine.reboot()
        await serves('consul')

        // A take-over that nothing disturbs ends no session, and moves no index of a check.
        await sh(`${put('agent/check/register', { Name: 'up', TTL: '1h', Status: 'passing' })}
          ${until(`${PEER}/health/node/box`, '"up"')}
          until ${put('session/create', { NodeChecks: ['up', ...(role === 'server' ? [] : ['serfHealth'])] })}; do sleep 0.2; done`)
        const sessions = await sh(`curl -sSf ${PEER}/session/list`)
        assert.match(await succeeds('proconsul-take-over'), /Moved the previous Proconsul data/)
        await serves('proconsul')
        assert.equal(await sh(`curl -sSf ${PEER}/session/list`), sessions)
        assert.equal(await nodeId(), before.id)
        assert.equal(await sh(`cat ${layout.unitFile}`), before.unit)
      })
    }
  })
}
