/**
 * Installs the Debian package into an isolated root: this machine's root without Node.js, with all changes in memory
 * (overlayfs in a mount namespace). systemd does not run there, so the agent is started with the unit's ExecStart.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import { debianArchive } from '../../../scripts/package/debian/archive.ts'
import { STORED, unpackConsulData } from '../../../src/host/consul-data/consul-data.testing.ts'
import { queryDns } from '../../support/dns-client.ts'
import { listenForNotices } from '../../support/notify-socket.ts'
import { pickPorts } from '../../support/ports.ts'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { namespace } from './isolated-root.ts'

const SERVICE = `unit=/usr/share/proconsul/consul.service
eval "$(sed -n 's/^Environment=//p' $unit)"
for file in $(sed -n 's/^EnvironmentFile=-//p' $unit); do
  if [ -e $file ]; then set -a; . $file; fi
done
shift
eval "exec $(sed -n 's/^ExecStart=//p' $unit) \\"\\$@\\""
`
const AS_CONSUL = 'setpriv --reuid=consul --regid=consul --clear-groups'
/** Runs the service in a mount namespace of its own, with the mounts that systemd makes for hardening.conf. */
const HARDENED = `dropin=/usr/share/doc/proconsul/examples/hardening.conf
grep -qx ProtectSystem=full $dropin
for path in $(sed -n 's/^ReadWritePaths=-//p' $dropin); do mount --bind $path $path; done
for path in /usr /etc; do mount --rbind $path $path; mount -o remount,bind,ro $path; done
if ${AS_CONSUL} touch /etc/consul.d/written 2>/dev/null; then exit 1; fi
exec ${AS_CONSUL} sh /mnt/service "$@"
`
const SERVER = 'server = true\nbootstrap_expect = 1\nbind_addr = "127.0.0.1"\n'

/** The parts of HashiCorp's package that conflict with ours. */
const CONSUL = debianArchive({
  fields: { Package: 'consul', Version: '1.16.4-1', Architecture: 'all', Maintainer: 'Nobody', Description: 'Consul' },
  files: {
    '/usr/bin/consul': '#!/bin/sh\necho the other\n',
    '/lib/systemd/system/consul.service':
      '[Service]\nUser=consul\nExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d\n',
    '/etc/consul.d/consul.hcl': 'data_dir = "/opt/consul"\n',
  },
  control: {
    postinst: '#!/bin/sh\nuseradd --system --user-group consul\nmkdir -p /opt/consul\nchown -R consul: /opt/consul\n',
    postrm: '#!/bin/sh\nif [ "$1" = purge ]; then userdel consul; fi\n',
  },
})

/** @param packages the output directory of `npm run package` */
export function debian(packages: string): void {
  const folders = [mkdtempSync(join(tmpdir(), 'proconsul-root-')), mkdtempSync(join(tmpdir(), 'proconsul-shared-'))]
  const [root, shared] = folders as [string, string]
  const probe = spawnSync('unshare', namespace(root, shared), { input: '', encoding: 'utf8' })
  const skip = !probe.stdout?.startsWith('ready') && 'needs root, and permission to mount an overlay'
  const tidyUp = () => {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true })
  }
  if (skip) tidyUp()
  const running: AgentProcess[] = []
  let holder: ChildProcess
  let enter: string[]
  let deb: string

  const sh = (script: string) =>
    execFileSync('nsenter', [...enter, 'sh', '-ec', `exec 2>&1\n${script}`], { encoding: 'utf8' }).trim()
  const start = async (options: Parameters<typeof startAgentProcess>[1] = {}) => {
    const agent = await startAgentProcess(['-node=box'], { command: join(shared, 'start'), ...options })
    running.push(agent)
    return agent
  }
  const valueAt = async (agent: AgentProcess, key: string) => (await agent.http('GET', `/v1/kv/${key}?raw`)).body

  suite('in an isolated root', { skip }, () => {
    before(async () => {
      holder = spawn('unshare', namespace(root, shared), { stdio: ['pipe', 'pipe', 'inherit'] })
      await once(holder.stdout!, 'readable')
      enter = ['--target', String(holder.pid), '--mount', 'chroot', join(root, 'root')]
      // Otherwise man pages would be indexed after each step.
      sh('while node=$(command -v node); do rm "$node"; done; rm -f /var/lib/man-db/auto-update')
      chmodSync(shared, 0o755)
      writeFileSync(join(shared, 'service'), SERVICE)
      writeFileSync(join(shared, 'hardened'), HARDENED)
      const starters = {
        start: `${AS_CONSUL} sh /mnt/service`,
        'start-hardened': 'unshare --mount sh -e /mnt/hardened',
      }
      for (const [name, command] of Object.entries(starters))
        writeFileSync(join(shared, name), `#!/bin/sh\nexec nsenter ${enter.join(' ')} ${command} "$@"\n`, {
          mode: 0o755,
        })
      deb = join(packages, readdirSync(packages).find((name) => name.endsWith('.deb'))!)
      writeFileSync(join(shared, 'newer.deb'), newer(readFileSync(deb)))
      writeFileSync(join(shared, 'consul.deb'), CONSUL)
    })
    after(async () => {
      await Promise.all(running.map((agent) => agent.kill()))
      holder?.kill()
      tidyUp()
    })

    test('installs completely and starts nothing', () => {
      sh(`dpkg --install ${deb}`)
      assert.equal(sh('dpkg --verify proconsul'), '')
      assert.match(sh('consul version'), /^Consul v/)
      assert.match(sh('man --where consul-kv proconsul-take-over'), /consul-kv\.1\.gz\n.*take-over\.8\.gz/)
      assert.match(sh('COMP_LINE="consul memb" consul'), /^members/)
      assert.equal(sh('systemctl is-enabled consul || true'), 'disabled')
      assert.equal(sh('systemd-analyze verify consul.service'), '')
    })

    test('consul cluster init sets up a server that replaces its CA under hardening.conf, and a purge keeps the keys', async () => {
      const ports = await freePorts()
      const [https] = await pickPorts(1)
      sh(
        `echo 'ports { server = ${ports.server} serf_lan = ${ports.serfLan} https = ${https} grpc_tls = -1 }' > /etc/consul.d/ports.hcl`,
      )
      sh('umask 077; consul cluster init -node=box -bind=127.0.0.1 </dev/null')
      assert.equal(sh('find /etc/consul.d/cluster* ! -user consul'), '')
      const token = sh('cat /etc/consul.d/cluster/management.token')
      const agent = await start({ command: join(shared, 'start-hardened'), ports, token })
      const files = () => sh('cd /etc/consul.d/cluster; sha256sum ca.pem ca-key.pem agent.pem').split('\n')
      const before = files()
      const at = `-http-addr=https://127.0.0.1:${https} -ca-file=/etc/consul.d/cluster/ca.pem -token=${token}`
      sh(`consul cluster rotate -ca ${at}; consul kv put ${at} colour green`)
      const rotated = files()
      assert.equal(new Set([...before, ...rotated]).size, 6)
      await agent.kill()

      assert.match(sh('dpkg --purge proconsul'), /The files from consul cluster in \/etc\/consul\.d are kept/)
      assert.deepEqual(files(), rotated)
      sh(`rm -r /etc/consul.d /opt/consul; dpkg --install ${deb}`)
    })

    test('runs as a Type=notify unit, and keeps its data after being killed', async () => {
      sh(`printf '${SERVER.replaceAll('\n', '\\n')}' > /etc/consul.d/server.hcl; consul validate /etc/consul.d`)
      const notices = listenForNotices(join(shared, 'notify'))
      const ports = await freePorts()
      const agent = await start({ ports, env: { NOTIFY_SOCKET: '/mnt/notify' } })
      assert.equal(await notices.next(), 'READY=1')
      notices.close()
      const at = `-http-addr=127.0.0.1:${ports.http}`
      assert.match(sh(`consul members ${at}`), /^box +127\.0\.0\.1:\d+ +alive +server/m)
      sh(`consul kv put ${at} colour green`)
      assert.ok((await queryDns(ports.dns, 'consul.service.consul')).answers?.length)
      await agent.kill()
      assert.equal(await valueAt(await start(), 'colour'), 'green')
    })

    test('an upgrade keeps local changes and the running agent', async () => {
      sh('echo "# mine" >> /etc/consul.d/consul.hcl')
      const agent = running.at(-1)!
      sh('dpkg --install /mnt/newer.deb')
      assert.match(sh('dpkg --status proconsul'), new RegExp(`^Version: ${NEWER}`, 'm'))
      assert.match(sh('tail -n 1 /etc/consul.d/consul.hcl'), /^# mine/)
      assert.equal(await valueAt(agent, 'colour'), 'green')
      // Code that is loaded now must come from the running binary, not from the file that has replaced it.
      sh('mv /usr/bin/consul /usr/bin/later; echo exit 1 > /usr/bin/consul; chmod 755 /usr/bin/consul')
      const request = { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
      const { status, body } = await agent.http('PUT', '/v1/connect/ca/configuration', JSON.stringify(request))
      assert.equal(status, 200, body)
      sh('mv /usr/bin/later /usr/bin/consul')
      await agent.kill('SIGTERM')
      const next = await start()
      assert.equal(await valueAt(next, 'colour'), 'green')
      await next.kill()
    })

    test('a removal keeps the configuration; a purge deletes only the packaged one, and no data', () => {
      const sums = () => sh('cd /opt/consul; find . -type f | sort | xargs sha256sum')
      sh('mkdir /opt/consul/backups; echo mine > /opt/consul/backups/monday.snap')
      const before = sums()
      sh('dpkg --remove proconsul')
      assert.equal(sh('ls /etc/consul.d; test -e /opt/consul/proconsul.json'), 'consul.hcl\nserver.hcl')
      assert.match(sh('dpkg --purge proconsul'), /The data in \/opt\/consul is kept/)
      assert.equal(sh('ls /etc/consul.d'), 'server.hcl')
      assert.equal(sums(), before)
      sh('rm -r /opt/consul')
    })

    test("migrates Consul's data on request, and allows going back to Consul", async () => {
      const sums = () => sh('cd /opt/consul; find . -type f | sort | xargs sha256sum')
      unpackConsulData(join(shared, 'data'))
      sh('dpkg --install /mnt/consul.deb; cp -r /mnt/data/. /opt/consul; chown -R consul: /opt/consul')
      const old = sums()

      assert.match(sh(`dpkg --install ${deb}`), /the Consul data in \/opt\/consul: sudo proconsul-take-over\n/)
      const refusing = await start({ wait: false })
      assert.equal(await refusing.exited, 1)
      assert.match(refusing.output(), /"\/opt\/consul" belongs to a HashiCorp Consul server/)

      sh('proconsul-take-over')
      const agent = await start()
      assert.equal(JSON.parse((await agent.http('GET', '/v1/agent/self')).body).Config.NodeID, STORED.nodeId)
      assert.equal(JSON.parse((await agent.http('GET', '/v1/kv/?keys')).body).length, 51)
      await agent.kill()
      assert.match(sh('proconsul-take-over --find || proconsul-take-over /opt/consul || true'), /already been migrated/)
      assert.match(sh('proconsul-take-over 2>&1 || true'), /already been migrated: the service uses/)

      assert.match(sh('cat /opt/consul/raft/peers.json'), /Consul would vote with stale data/)

      // Consul's configuration and user are still in use by our package.
      sh('dpkg --purge consul; getent passwd consul; dpkg --remove proconsul; dpkg --install /mnt/consul.deb')
      assert.equal(sh('ls /etc/consul.d'), 'consul.hcl\nserver.hcl')
      assert.equal(sh('consul; dpkg-divert --list "/etc/consul.d/*"'), 'the other')
      sh('rm /opt/consul/raft/peers.json')
      assert.equal(sums(), old)

      // The migrated data is out of date once Consul has run again.
      assert.match(sh(`touch /opt/consul/raft/raft.db; dpkg --install ${deb}`), /sudo proconsul-take-over\n/)
      assert.equal(
        sh('ls /etc/default/proconsul || true; proconsul-take-over --find').split('\n').at(-1),
        '/opt/consul',
      )
    })
  })
}

const NEWER = '9.9.9'

/** @returns the package with a higher version number */
function newer(archive: Buffer): Buffer {
  const header = archive.indexOf('control.tar.gz')
  const start = header + 60
  const size = Number(archive.toString('latin1', header + 48, header + 58))
  const control = gunzipSync(archive.subarray(start, start + size)).toString('latin1')
  const version = /^Version: (.*)$/m.exec(control)![1]!
  const changed = gzipSync(
    Buffer.from(control.replace(`Version: ${version}`, `Version: ${NEWER.padEnd(version.length)}`), 'latin1'),
  )
  const [head, rest] = [Buffer.from(archive.subarray(0, start)), archive.subarray(start + size + (size % 2))]
  head.write(String(changed.length).padEnd(10), header + 48)
  return Buffer.concat([head, changed, Buffer.alloc(changed.length % 2, '\n'), rest])
}
