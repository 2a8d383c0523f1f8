/** Whatever its unit is like, a take-over ends with Proconsul or Consul serving, and with the same units running. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { HASHICORP_PACKAGE, type Layout, ZIP_IN_USR_LOCAL as ZIP, ZIP_IN_USR_BIN } from '../layouts/index.ts'
import { systemdUnavailable } from '../systemd-machine.ts'
import { INSTALL, LOCAL, OVERRIDE, openScene, type Role, until } from './scene.ts'
import { drawCase, VARIATIONS, type Variation } from './variations.ts'

const [FIRST_SEED = 1, LAST_SEED = FIRST_SEED] = (process.env.TAKE_OVER_SEEDS ?? '1-4').split('-').map(Number)
const RUNNING = 'systemctl list-units --type=service --state=running --plain --no-legend | cut -d " " -f 1'
const INSTALLED = 'while systemctl --quiet is-active proconsul-installation; do sleep 0.1; done'
const HAS_LEADER = until(`${LOCAL}/status/leader`, '8300')
const openServer = (t: TestContext, layout: Layout) => openScene(t, layout, 'server', { peerCount: 0 })

/** @returns the product that serves after the take-over */
async function takeOverAndBack(t: TestContext, layout: Layout, role: Role, variations: readonly Variation[]) {
  const scene = role === 'server' ? await openServer(t, layout) : await openScene(t, layout, role)
  const { machine, sh, run, succeeds, serves } = scene
  const unit = variations.find((each) => each.unit !== undefined)?.unit ?? layout.unit
  const units = variations.flatMap((each) => Object.entries(each.units?.(unit) ?? {}))
  for (const [name, text] of units) await machine.write(`/etc/systemd/system/${name}.service`, `${text}\n`)
  for (const [at, { setUp, dropIn }] of variations.entries()) {
    if (setUp) await sh(setUp(layout))
    if (dropIn) await machine.write(`/etc/systemd/system/${unit}.d/${at}.conf`, `[Service]\n${dropIn(layout)}\n`)
  }
  await sh(`systemctl daemon-reload; systemctl restart ${unit}; ${HAS_LEADER}`)
  await succeeds(INSTALL)
  await sh(`${INSTALLED}; systemctl restart ${unit}; ${HAS_LEADER}`)
  for (const [name] of units) await sh(`systemctl start ${name}`)
  for (const { afterStart } of variations) if (afterStart) await sh(afterStart)
  await serves('consul')
  const before = await sh(RUNNING)

  const { status, output } = await run(`proconsul-take-over -unit=${unit}`)
  const product = status === 0 ? 'proconsul' : 'consul'
  if (status !== 0) assert.match(output, /Consul runs as before|Nothing was changed/)
  // A single server goes back to its old data, which would lose a later write.
  if (status === 0 && role === 'server') assert.equal(await scene.product(), product)
  else await serves(product)
  assert.equal(await sh(RUNNING), before, output)
  if (status !== 0) return { product, output }
  const goBack = await succeeds(`/usr/bin/consul migrate go-back -unit=${unit} ${role === 'server' ? '-data=old' : ''}`)
  await serves('consul')
  assert.equal(await sh(RUNNING), before, goBack)
  return { product, output }
}

suite('a take-over', { skip: systemdUnavailable() || ZIP.missing, timeout: 1_800_000 }, () => {
  const all: Variation[] = Object.values(VARIATIONS).flat()
  for (const variation of all) {
    test(`with ${variation.name}`, async (t) => {
      const { product, output } = await takeOverAndBack(t, HASHICORP_PACKAGE, 'server', [variation])
      assert.equal(product, variation.keepsConsul?.(HASHICORP_PACKAGE) ? 'consul' : 'proconsul', output)
    })
  }

  for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
    const { layout = ZIP, isServer, variations } = drawCase(seed, [HASHICORP_PACKAGE, ZIP, ZIP_IN_USR_BIN])
    const role = isServer ? 'server' : 'client agent'
    test(`seed ${seed}: a ${role} from ${layout.name}, with ${variations.map(({ name }) => name).join('; ')}`, async (t) => {
      t.diagnostic(`${(await takeOverAndBack(t, layout, role, variations)).product} serves`)
    })
  }

  test('keeps a Consul at any path from its stale data, also after a take-over without the guard', async (t) => {
    const { machine, sh, run, succeeds, serves } = await openServer(t, ZIP)
    const guard = `${ZIP.dataDir}/raft/peers.json`
    await serves('consul')
    await succeeds(`cp ${ZIP.executable} /srv/consul-next; ${INSTALL} && proconsul-take-over`)
    // As release 0.6.0 has left it.
    await succeeds(`rm -f ${guard}; ${INSTALL}`)
    await machine.write(
      OVERRIDE,
      `[Service]\nExecStart=\nExecStart=/srv/consul-next agent -config-dir=${ZIP.configDir}\n`,
    )
    await sh(`systemctl daemon-reload; systemctl restart consul
      until journalctl --unit=consul | grep -q 'failed to parse peers.json'; do ! curl -s ${LOCAL}/kv/x || exit 1; sleep 0.1; done`)
    assert.match((await run('proconsul-take-over')).output, /already been migrated, but .* from \/srv\/consul-next/)
    await sh(`rm ${guard}; systemctl reset-failed consul; systemctl restart consul`)
    await serves('consul')
  })

  test('is refused by its trial if the link to the launcher would not work with the PATH of the unit', async (t) => {
    const { machine, sh, run, succeeds } = await openServer(t, ZIP)
    await machine.write(OVERRIDE, '[Service]\nEnvironment=PATH=/nowhere\n')
    await succeeds(`systemctl daemon-reload; ${INSTALL}`)
    assert.match((await run('proconsul-take-over -dry-run')).output, /would not start in consul.service/)
    await sh(`test ! -L ${ZIP.executable}.proconsul-new`)
  })

  test('repeats no job that ends meanwhile, and ignores what a killed trial has left', async (t) => {
    const { machine, sh, succeeds, product } = await openServer(t, ZIP)
    const job = 'echo run >>/tmp/runs; while curl -so /dev/null 127.0.0.1:8500; do sleep 0.05; done'
    await machine.write(
      '/etc/systemd/system/job.service',
      `[Unit]\nAfter=consul.service\n[Service]\nExecStart=/bin/sh -c '${job}'\n`,
    )
    await succeeds(`${INSTALL}; systemctl start job
      install -d -o ${ZIP.user} /var/lib/proconsul /var/lib/proconsul/proconsul.trial-killed; proconsul-take-over`)
    assert.equal(await product(), 'proconsul')
    assert.equal((await sh('cat /tmp/runs')).trim(), 'run')
  })

  test('leaves a server with Proconsul once that has opened its log', async (t) => {
    const { machine, sh, run, succeeds, product } = await openServer(t, ZIP)
    const failsOnceUp = `if [ -n "$$PROCONSUL_DATA_DIR" ]; then ${HAS_LEADER}; exit 1; fi`.replaceAll("'", '')
    await machine.write(OVERRIDE, `[Service]\nKillSignal=SIGKILL\nExecStartPost=/bin/sh -c '${failsOnceUp}'\n`)
    await succeeds(INSTALL)
    assert.match((await run('proconsul-take-over')).output, /may have voted, so Consul was not started again/)
    await sh(`rm ${OVERRIDE}`)
    assert.match(await succeeds('proconsul-take-over'), /only starts Proconsul/)
    assert.equal(await product(), 'proconsul')
  })
})
