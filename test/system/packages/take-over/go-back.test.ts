/** What `go-back` names before it stops anything, and that it still works where it cannot check. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { NO_CONSUL_1_16 } from '../../../support/real-consul.ts'
import { HASHICORP_PACKAGE as LAYOUT } from '../layouts/index.ts'
import { systemdUnavailable } from '../systemd-machine.ts'
import { INSTALL, LOCAL, OVERRIDE, openScene, put, until } from './scene.ts'

const TAKE_OVER = `${INSTALL} && proconsul-take-over`
const GO_BACK = 'consul migrate go-back'

suite('go-back', { skip: systemdUnavailable() || NO_CONSUL_1_16, timeout: 600_000 }, () => {
  test('of a client agent names its settings and services, also while it is down', async (t) => {
    const { machine, sh, run, succeeds, product, pid } = await openScene(t, LAYOUT, 'client agent')
    await succeeds(TAKE_OVER)
    await sh(put('agent/service/register', { Name: 'web', Port: 1, Connect: { SidecarService: {} } }))
    assert.match(await succeeds(`${GO_BACK} -dry-run`), /^consul.service would return to Consul[^\n]*\nstatus 0$/)

    const ConditionalTags = [{ Tag: 'primary', TCP: '127.0.0.1:1', Interval: '1m' }]
    await sh(put('agent/service/register', { Name: 'db', ConditionalTags }))
    await machine.write('/etc/consul.d/own.hcl', 'proconsul { memory_limit_mb = 500 } acl { tokens { dns = "x" } }')
    const before = await pid()
    const { status, output } = await run(GO_BACK)
    assert.equal(status, 1)
    assert.match(
      output,
      /own.hcl: remove the block proconsul, with memory_limit_mb\n.*own.hcl: remove acl.tokens.dns\n/,
    )
    assert.match(output, /would lose:\n {2}conditional tags: primary of db/)
    assert.equal(await pid(), before)

    // Consul's validate does not see a flag.
    const command = "/usr/bin/consul agent -config-dir=/etc/consul.d '-hcl=proconsul {}'"
    await sh('rm /etc/consul.d/own.hcl; mkdir -p /etc/systemd/system/consul.service.d')
    await machine.write(OVERRIDE, `[Service]\nExecStart=\nExecStart=${command}\n`)
    assert.match((await run(`systemctl daemon-reload; ${GO_BACK}`)).output, /-hcl: remove proconsul.*would not run/s)
    assert.equal(await pid(), before)

    await sh(`rm ${OVERRIDE}; systemctl daemon-reload; systemctl stop consul`)
    assert.match(await succeeds(GO_BACK), /primary of db.*Could not be checked:\n {2}the config entries.*is Consul on/s)
    assert.equal(await product(), 'consul')
    assert.deepEqual(JSON.parse(await sh(`curl -sSf ${LOCAL}/agent/service/db`)).Tags ?? [], [])
  })

  test('of a server is refused if Consul would crash, and waits for no server that hangs', async (t) => {
    const { sh, run, succeeds, pid } = await openScene(t, LAYOUT, 'server', { peerCount: 0 })
    await succeeds(TAKE_OVER)
    const dryRun = `${GO_BACK} -data=empty -dry-run`
    assert.match((await run(dryRun)).output, /^Error migrating: [^\n]*would found a new cluster[^\n]*\nstatus 1$/)

    await sh(`${put('config', { Kind: 'file-system-certificate', Name: 'edge', Certificate: '/c', PrivateKey: '/k' })}
      ${put('kv/a?expire-after=1h', 1)}`)
    const before = await pid()
    const { status, output } = await run(`${GO_BACK} -data=empty`)
    assert.equal(status, 1)
    assert.match(output, /would crash:\n {2}file-system-certificate entries: edge.*expiring keys.*would not run/s)
    assert.equal(await pid(), before)

    await sh(`kill -STOP ${before}`)
    assert.match(
      (await run(dryRun)).output,
      /Could not be checked:\n {2}the cluster's data: no Proconsul server responds.*migrating: no server responds/s,
    )
    await sh(`kill -CONT ${before}; ${until(`${LOCAL}/status/leader`, '8300')}`)
    // Consul's old data has none of this.
    assert.doesNotMatch(await succeeds(`${GO_BACK} -data=old`), /would|checked/)
  })
})
