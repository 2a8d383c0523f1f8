/** Take-overs of unusual units and clusters, and those that must be refused while Consul still runs. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { findProcessWithOpenFile } from '../../../../src/host/consul-data/in-use.ts'
import { runningAgents } from '../../../../src/tools/take-over/processes.ts'
import { HASHICORP_PACKAGE, PACKAGE_FILE, ZIP_IN_USR_LOCAL as ZIP } from '../layouts/index.ts'
import { systemdUnavailable } from '../systemd-machine.ts'
import { INSTALL, LOCAL, OVERRIDE, openScene, PACKAGE, PEER, type Scene, until } from './scene.ts'

const UNPACK = `dpkg --extract ${PACKAGE} /root/new`
const FROM_ZIP = '/root/new/usr/bin/consul migrate take-over'

async function isRefused({ run, pid, files }: Scene, command: string, reason: RegExp): Promise<void> {
  const before = [await pid(), await files()]
  const { status, output } = await run(command)
  assert.match(output, reason)
  assert.equal(status, 1)
  assert.deepEqual([await pid(), await files()], before)
}

/** Three servers of one machine, which run the same executable from a template unit, with TLS and ACLs. */
const THREE_SERVERS = `systemctl disable --now consul; PATH=$PATH:/usr/local/bin
  mkdir /srv/tls; cd /srv/tls; consul tls ca create; consul tls cert create -server; chown -R consul .
  cat >/etc/systemd/system/consul@.service <<'END'
[Service]
User=consul
StateDirectory=consul-%i
ProtectSystem=strict
WorkingDirectory=/srv/tls
ExecStart=/usr/local/bin/consul agent -config-file=shared.hcl -node=s%i -bind=127.0.1.%i -client=127.0.1.%i \\
  -data-dir=/var/lib/consul-%i -hcl 'node_meta { rack = "a b" }'
Restart=always
END
  cat >shared.hcl <<END
server = true
bootstrap_expect = 3
retry_join = ["127.0.1.1"]
retry_interval = "1s"
disable_update_check = true
encrypt = "$(consul keygen)"
ca_file = "consul-agent-ca.pem"
cert_file = "dc1-server-consul-0.pem"
key_file = "dc1-server-consul-0-key.pem"
verify_incoming = true
verify_outgoing = true
verify_server_hostname = true
performance { raft_multiplier = 2 }
acl { enabled = true, default_policy = "deny", tokens { master = "root" } }
END
  systemctl start consul@1 consul@2 consul@3
  ${until('http://127.0.1.1:8500/v1/operator/autopilot/health?token=root', '"FailureTolerance": *1')}`

suite('a take-over', { skip: systemdUnavailable() || ZIP.missing, timeout: 1_800_000 }, () => {
  test('is refused before Consul stops, if Proconsul would not start or the cluster cannot spare the server', async (t) => {
    const scene = await openScene(t, ZIP, 'server')
    const { machine, sh, peers, serves } = scene
    await sh(
      `${UNPACK}; install -d /etc/systemd/system/consul.service.d /srv/small; mount -t tmpfs -o size=1m none /srv/small`,
    )
    const withUnit = async (lines: string, reason: RegExp) => {
      await machine.write(OVERRIDE, `[Service]\n${lines}\n`)
      await isRefused(scene, FROM_ZIP, reason)
    }
    await withUnit('MemoryDenyWriteExecute=yes', /MemoryDenyWriteExecute=yes, since/)
    await withUnit(`InaccessiblePaths=${ZIP.configDir}`, /would not start in consul.service/)
    await withUnit(
      'ExecStart=\nExecStart=/usr/local/bin/consul agent -data-dir=/tmp/x -bind=127.0.0.1',
      /would start the client/,
    )
    await sh(`rm ${OVERRIDE}`)
    await isRefused(scene, `${FROM_ZIP} ${ZIP.dataDir} /srv/small`, /1 MB free/)
    await isRefused(scene, `${FROM_ZIP} ${ZIP.dataDir} /etc`, /not empty/)
    await sh('install -d -m 700 /srv/empty')
    await scene.succeeds(`${FROM_ZIP} -dry-run ${ZIP.dataDir} /srv/empty`)
    assert.match(await sh('stat -c "%U %a" /srv/empty'), /^root 700/)

    await sh(
      `curl -sSf -X PUT -d '{"MinQuorum":3,"CleanupDeadServers":false}' ${PEER}/operator/autopilot/configuration`,
    )
    await peers[1]!.kill()
    await isRefused(scene, `${FROM_ZIP} -dry-run`, /cannot spare this server/)
    const before = await scene.pid()
    assert.match((await scene.run(`${FROM_ZIP} -timeout=1s`)).output, /cannot spare this server.*runs as before/s)
    assert.equal(await scene.pid(), before)
    await peers[1]!.start()
    await serves('consul')
  })

  test("does not mistake a container's data directory for that of its host", async (t) => {
    await (await openScene(t, ZIP, 'client agent')).serves('consul')
    // Seen from here, the machine is a container.
    const contained = runningAgents().filter(({ isInContainer }) => isInContainer)
    assert.notEqual(contained.length, 0)
    assert.ok(!contained.some(({ dataDir }) => dataDir === ZIP.dataDir))
    assert.equal(findProcessWithOpenFile(`${ZIP.dataDir}/`), undefined)
  })

  test('of three secured servers at once stops one at a time, without a token', async (t) => {
    const { machine, sh, succeeds, run } = await openScene(t, ZIP, 'client agent')
    await sh(`${UNPACK}; ${THREE_SERVERS}`)
    assert.match((await run(FROM_ZIP)).output, / and consul.service are agents: choose one with -unit/)
    await machine.write(
      '/srv/watch',
      `while sleep 0.1; do
        down=0
        for n in 1 2 3; do ss -Hltn src 127.0.1.$n:8300 | grep -q . || down=$((down + 1)); done
        echo $down
      done`,
    )
    await sh('systemd-run --unit=watch --property=StandardOutput=file:/srv/down sh /srv/watch')
    // On separate machines they would not share the lock.
    const takeOver = (n: number) =>
      `unshare --mount sh -c 'mkdir -p /run/own-${n} /run/proconsul-take-over; mount --bind /run/own-${n} /run/proconsul-take-over
        exec ${FROM_ZIP} -unit=consul@${n}'`
    await succeeds(takeOver(1))
    assert.match(
      await sh('systemctl restart consul@2; cat /proc/$(systemctl show --value -p MainPID consul@2)/mountinfo'),
      /before-proconsul/,
    )
    await succeeds(`${takeOver(2)} & ${takeOver(3)} && wait $!`)
    assert.equal(await sh('sort -u /srv/down'), '0\n1')
    const members = await sh('CONSUL_HTTP_TOKEN=root /usr/local/bin/consul members -detailed -http-addr=127.0.1.1:8500')
    assert.equal(members.match(/alive.*proconsul/g)?.length, 3, members)

    const dryRun = '/usr/local/bin/consul migrate go-back -unit=consul@1 -data=empty -dry-run'
    assert.match((await run(dryRun)).output, /Could not be checked:\n[^\n]*management token.*operator:write.*status 1/s)
    assert.doesNotMatch(await succeeds(`${dryRun} -token=root`), /checked|lose/)
    assert.match(
      (await run('/usr/local/bin/consul migrate go-back -unit=consul@1 -data=empty')).output,
      /operator:write.*status 1/s,
    )
    assert.match(
      (await run('/usr/local/bin/consul migrate go-back -unit=consul@1 -data=old')).output,
      /stop all servers.*status 1/s,
    )
    await sh(`systemctl stop consul@2 consul@3; ${until('http://127.0.1.1:8500/v1/status/leader', '""')}`)
    assert.match((await run(`${dryRun} -token=root`)).output, /No cluster leader.*status 1/s)
    await sh('systemctl stop consul@1')
    for (const n of [1, 2, 3]) await succeeds(`/root/new/usr/bin/consul migrate go-back -unit=consul@${n} -data=old`)
    await sh(`systemctl start consul@1 consul@2 consul@3; ${until('http://127.0.1.1:8500/v1/status/leader', '8300')}`)
    assert.doesNotMatch(await sh('curl -sSf http://127.0.1.3:8500/v1/agent/self?token=root'), /"proconsul"/)

    // All servers at once: the first has no quorum.
    await sh('systemctl stop consul@1 consul@2 consul@3')
    assert.match(await succeeds(`${FROM_ZIP} -unit=consul@1`), /no leader until a majority/)
    for (const n of [2, 3]) await succeeds(`${FROM_ZIP} -unit=consul@${n}`)
    await sh('systemctl stop consul@1')
    assert.match((await run(`${ZIP.executable} migrate go-back -unit=consul@1 -data=old`)).output, /stop all servers/)
  })

  test('of a single server follows a script, keeps port 53 and dependent units, and stays on its volume', async (t) => {
    const scene = await openScene(t, ZIP, 'server', { peerCount: 0 })
    const { machine, sh, succeeds, run, serves, pid } = scene
    const script = `#!/bin/sh\ncd /etc\nconsul agent -config-dir=${ZIP.configDir.replace('/etc/', '')} -dns-port=53\n`
    await machine.write('/srv/start', script, '755')
    await machine.write(
      OVERRIDE,
      '[Service]\nType=simple\nExecStart=\nExecStart=/srv/start\nExecStop=/usr/local/bin/consul leave\n',
    )
    await sh(`${UNPACK}; systemctl stop consul; setcap cap_net_bind_service=+ep ${ZIP.executable}
      systemctl daemon-reload; systemctl start consul
      systemd-run --unit=app --property=Requires=consul.service --property=After=consul.service sleep 1d`)
    await serves('consul')
    const app = await pid('app')
    assert.match(await succeeds(`${FROM_ZIP} ${ZIP.dataDir} ${ZIP.dataDir}/proconsul`), /fewer than three servers/)
    await serves('proconsul')
    assert.equal(await pid('app'), app)
    assert.equal(await sh('dig +short @127.0.0.1 box.node.consul'), '127.0.0.1')

    // As a configuration management would.
    await sh(`mv ${ZIP.executable} /srv/proconsul; cp -a ${ZIP.executable}.before-proconsul ${ZIP.executable}`)
    await machine.reboot({ crash: true })
    await sh('until journalctl --unit=consul | grep -q "failed to parse peers.json"; do sleep 0.1; done')
    assert.match((await run(FROM_ZIP)).output, /already been migrated/)
    await succeeds('/srv/proconsul migrate go-back -data=old && systemctl start consul')
    assert.equal(await scene.product(), 'consul')
  })

  test("leads back to Consul's package, with and without go-back", async (t) => {
    const { sh, succeeds, serves, product, pid } = await openScene(t, HASHICORP_PACKAGE, 'client agent')
    const reinstall = `DEBIAN_FRONTEND=noninteractive apt-get install --yes ${PACKAGE_FILE}`
    await succeeds(`${INSTALL} && proconsul-take-over && consul migrate go-back`)
    const before = await pid()
    await succeeds(reinstall)
    assert.equal(await pid(), before)
    await sh(`systemctl restart consul; ${until(`${LOCAL}/status/leader`, '8300')}`)
    await serves('consul')
    await succeeds(`${INSTALL} && proconsul-take-over && ${reinstall} && systemctl enable --now consul`)
    assert.equal(await product(), 'consul')
  })
})
