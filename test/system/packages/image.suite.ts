/** The container image under podman, with its own storage, and either no network or test namespaces. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { STORED, unpackConsulData } from '../../../src/host/consul-data/consul-data.testing.ts'
import { DEMO_READY } from '../../support/demo.ts'
import { makeNamespaces, namespacesUnavailable } from '../../support/namespaces.ts'
import { type Container, makePodman } from '../../support/podman.ts'
import { imageCommands } from './image-commands.suite.ts'
import { imageSettings } from './image-settings.suite.ts'

/** @param packages the output directory of `npm run package` */
export function image(packages: string): void {
  const podman = makePodman()
  const { load, start, remove } = podman
  /** Runs a container that is expected to exit on its own. */
  async function outcome(options: string[], ...args: string[]) {
    const container = start(options, ...args)
    return { code: await container.ended, output: container.output() }
  }

  before(() => load(packages))
  after(remove)

  imageCommands(podman)
  imageSettings(podman)

  test('without arguments, it runs a working dev server', async () => {
    const agent = start(['--env=CONSUL_ALLOW_PRIVILEGED_PORTS=', '--env=CONSUL_LOCAL_CONFIG={"ports": {"dns": 53}}'])
    await agent.printed(/New leader elected/)
    assert.match(agent.output(), /Client Addr: \[0\.0\.0\.0\] \(HTTP: 8500, .*DNS: 53\)/)
    assert.match(await agent.exec('consul', 'members'), /127\.0\.0\.1:8301 +alive +server/)
    await agent.exec('consul', 'kv', 'put', 'colour', 'green')
    const script = "curl -fs localhost:8500/v1/kv/colour | jq -r '.[].Value' | base64 -d"
    assert.equal(await agent.exec('sh', '-c', script), 'green')
    assert.match(await agent.exec('ps', '-o', 'user,args'), /^consul +consul agent .*-dev/m)
    assert.match(await agent.exec('nslookup', 'consul.service.consul', '127.0.0.1'), /Address: 127\.0\.0\.1$/m)
    // As in Consul, a server does not leave the cluster on SIGTERM, and exits with 1.
    assert.equal(await agent.stop(), 1)
    assert.match(agent.output(), /signal=terminated[\s\S]*shutdown complete/)
  })

  test('a volume keeps its data, for any user who may write to it', async () => {
    const server = ['-server', '-bootstrap', '-bind=127.0.0.1', '-node=durable']
    const volume = ['--volume=kept:/consul/data', '--read-only', '--cap-drop=ALL']
    const first = start(
      ['--volume=kept:/consul/data', '--env=CONSUL_BIND_INTERFACE=lo'],
      'agent',
      ...server.slice(0, 2),
    )
    await first.printed(/New leader elected/)
    await first.exec('consul', 'kv', 'put', 'colour', 'green')
    await first.kill()
    const second = start([...volume, '--user=100:1000'], ...server)
    await second.printed(/New leader elected/)
    assert.equal(await second.exec('consul', 'kv', 'get', 'colour'), 'green\n')
    await second.kill()
  })

  test('three servers in separate network namespaces form a cluster', { skip: namespacesUnavailable() }, async () => {
    const spaces = makeNamespaces(3)
    try {
      const hosts = [1, 2, 3].map((n) => `${spaces.network}.${n}`)
      const config = { server: true, bootstrap_expect: 3, retry_join: hosts }
      const servers = hosts.map((host) => {
        const space = spaces.nameOf(host)
        // A secondary address, like a floating IP that moves between machines.
        if (host === hosts[0]) execFileSync('ip', ['-n', space, 'addr', 'add', `${spaces.network}.9/24`, 'dev', 'eth0'])
        const variables = ['--env=CONSUL_BIND_INTERFACE=eth0', `--env=CONSUL_LOCAL_CONFIG=${JSON.stringify(config)}`]
        return start([`--network=ns:/run/netns/${space}`, ...variables], 'agent', `-node=at-${host.split('.')[3]}`)
      })
      await Promise.all(servers.map((server) => server.printed(/New leader elected/)))
      assert.match(
        servers[0]!.output(),
        /CONSUL_BIND_INTERFACE: eth0 has 10\.\d+\.\d+\.1 \(the first of several addresses\)/,
      )
      await servers[0]!.exec('consul', 'kv', 'put', 'colour', 'green')
      assert.equal(await servers[2]!.exec('consul', 'kv', 'get', 'colour'), 'green\n')
      await Promise.all(servers.map((server) => server.kill()))
    } finally {
      spaces.remove()
    }
  })

  test('init and join set up a secured cluster in volumes, without a terminal', {
    skip: namespacesUnavailable(),
  }, async (t) => {
    const spaces = makeNamespaces(3)
    t.after(spaces.remove)
    const on = (n: number, name: string) => [
      `--network=ns:/run/netns/${spaces.nameOf(`${spaces.network}.${n}`)}`,
      `--add-host=server-1:${spaces.network}.1`,
      ...[`--hostname=${name}`, `--volume=${name}-config:/consul/config`, `--volume=${name}-data:/consul/data`],
    ]
    async function setUp(options: string[], ...args: string[]) {
      const { code, output } = await outcome(options, 'cluster', ...args)
      assert.equal(code, 0, output)
      const agent = start(options, 'agent')
      t.after(agent.kill)
      await agent.printed(/Synced node info/)
      return agent
    }
    const first = await setUp(on(1, 'server-1'), 'init')
    const cluster = (...args: string[]) =>
      first.exec('consul', 'cluster', ...args, '-token-file=/consul/config/cluster/management.token')
    const joining = async (options: string[], ...flags: string[]) => {
      const token = await cluster('token', 'create', ...flags)
      return setUp([...options, `--env=CONSUL_JOIN_TOKEN=${token.trim()}`], 'join', 'server-1')
    }
    const restricted = ['--user=100:1000', '--read-only', '--cap-drop=ALL']
    const [, client] = await Promise.all([
      joining([...on(2, 'server-2'), ...restricted], '-server'),
      joining(on(3, 'web-1')),
    ])
    // Each agent has to rewrite its folder.
    await cluster('rotate', '-ca')
    assert.equal((await cluster('nodes')).match(/ alive +current /g)?.length, 3)
    const caOf = (agent: Container) => agent.exec('cat', '/consul/config/cluster/ca.pem')
    assert.equal(await caOf(client), await caOf(first))
  })

  test('it runs the demo', async () => {
    const demo = start([], 'cluster', 'demo')
    await demo.printed(DEMO_READY)
    assert.match(await demo.exec('sh', '-c', '. /tmp/consul-demo-*/env; consul catalog services'), /^shop$/m)
    assert.equal(await demo.stop(), 0, demo.output())
  })

  test("PROCONSUL_MIGRATE_DATA converts a Consul server's volume in a restricted pod, once", async (t) => {
    const data = mkdtempSync(join(tmpdir(), 'proconsul-volume-'))
    t.after(() => rmSync(data, { recursive: true }))
    unpackConsulData(data)
    // Stands for what a crash during an earlier conversion has left.
    unpackConsulData(join(data, 'proconsul.partial'))
    execFileSync('chown', ['-R', '100:1000', data])
    const log = readFileSync(join(data, 'raft/raft.db'))
    const pod = [
      ...[`--volume=${data}:/consul/data`, '--user=100:1000', '--cap-drop=ALL', '--security-opt=no-new-privileges'],
      ...['--read-only', '--read-only-tmpfs=false', '--memory=200m'],
    ]
    const migrating = [...pod, '--env=PROCONSUL_MIGRATE_DATA=true']
    // As in the Helm chart, the command starts with `consul` and names the directory itself.
    const server = ['consul', 'agent', '-server', '-bind=127.0.0.1', '-data-dir=/consul/data']
    const leading = async (options: string[]) => {
      const agent = start(options, ...server)
      await agent.printed(/New leader elected/)
      assert.match(agent.output(), new RegExp(STORED.nodeId))
      return agent
    }

    const refused = await outcome(pod, ...server)
    assert.match(refused.output, /Set PROCONSUL_MIGRATE_DATA=true[\s\S]*belongs to a HashiCorp Consul server/)
    assert.equal(refused.code, 1)

    const first = await leading(migrating)
    await first.exec('consul', 'kv', 'put', 'colour', 'green')
    const keys = await first.exec('consul', 'kv', 'get', '-keys', '-separator=')
    assert.notEqual(keys, 'colour\n')
    await first.kill()
    assert.deepEqual(readFileSync(join(data, 'raft.consul/raft.db')), log)

    // A crash right after the commit. The variable is no longer needed.
    rmSync(join(data, 'raft'))
    renameSync(join(data, 'proconsul'), join(data, 'proconsul.partial'))
    const second = await leading(pod)
    assert.equal(await second.exec('consul', 'kv', 'get', '-keys', '-separator='), keys)
    await second.kill()

    // The volume was returned to Consul.
    rmSync(join(data, 'raft'))
    renameSync(join(data, 'raft.consul'), join(data, 'raft'))
    const again = await outcome(migrating, ...server)
    assert.match(again.output, /Consul has run since an earlier conversion: move \/consul\/data\/proconsul away\n$/)
    assert.equal(again.code, 1)
  })

  test('su-exec replaces its process with a command that runs as another user', async () => {
    const script = `
      export user=kept
      for target in consul 100:0 1234:nobody :consul; do
        su-exec $target sh -c 'echo $(id -u):$(id -G) $HOME $user "$1"' sh 'a  $b'
      done
      su-exec consul grep CapPrm /proc/self/status
      su-exec nemo true || su-exec 0:nemo true || su-exec consul su-exec root echo root 2>/dev/null || echo refused >&2
      exec su-exec nobody sh -c 'exit $(($$ - '$$' + 7))'`
    const { code, output } = await outcome([], 'sh', '-c', `exec 2>&1; ${script}`)
    assert.deepEqual(output.split('\n'), [
      '100:1000 /home/consul kept a  $b',
      '100:0 /home/consul kept a  $b',
      '1234:65534 / kept a  $b',
      '0:1000 /root kept a  $b',
      'CapPrm:\t0000000000000000',
      "su-exec: unknown user 'nemo'",
      "su-exec: unknown group 'nemo'",
      'refused',
      '',
    ])
    assert.equal(code, 7)
  })

  test('openssl creates and verifies certificates, and finds the public roots', async () => {
    const script = `
      cd /tmp
      openssl req -days 1825 -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout key -out ca 2>/dev/null
      consul tls cert create -server -ca=ca -key=key >/dev/null
      openssl verify -CAfile ca dc1-server-consul-0.pem
      openssl x509 -in /etc/ssl/certs/ca-certificates.crt | openssl verify -no_check_time`
    assert.deepEqual(await outcome(['--user=100'], 'sh', '-ec', script), {
      code: 0,
      output: 'dc1-server-consul-0.pem: OK\nstdin: OK\n',
    })
  })

  test('update-ca-certificates adds a private CA, and keeps the public roots', async () => {
    const script = `
      count() { grep -c 'BEGIN CERTIFICATE' /etc/ssl/cert.pem; }
      before=$(count)
      cd /tmp
      consul tls ca create >/dev/null
      cp consul-agent-ca.pem /usr/local/share/ca-certificates/private.crt
      update-ca-certificates >/dev/null 2>&1
      openssl verify consul-agent-ca.pem
      echo "added $(($(count) - before))"`
    assert.deepEqual(await outcome([], 'sh', '-ec', script), { code: 0, output: 'consul-agent-ca.pem: OK\nadded 1\n' })
  })

  test('iptables has both backends and their extensions', async () => {
    const script = `
      iptables --version; ip6tables-restore --version; iptables-nft --version
      iptables-translate -t nat -A OUTPUT -p tcp -m owner --uid-owner consul -j REDIRECT --to-port 15001`
    const { code, output } = await outcome(['--cap-add=NET_ADMIN'], 'sh', '-ec', script)
    assert.match(output, /^iptables .*\(legacy\)\nip6tables-restore .*\(legacy\)\niptables .*\(nf_tables\)\n/)
    assert.match(output, /skuid 100 .*redirect to :15001/)
    assert.equal(code, 0)
  })

  test('it runs commands, and reports unusable environment variables', async () => {
    const [version, shell, ...refused] = await Promise.all([
      outcome([], 'version'),
      outcome(['--user=1234'], 'sh', '-c', 'exit 7'),
      outcome(['--env=CONSUL_CLIENT_INTERFACE=eth7'], 'agent'),
      outcome(['--env=CONSUL_LOCAL_CONFIG={"server": true,}']),
      outcome(['--env=CONSUL_LOCAL_CONFIG={}', '--read-only']),
      outcome(['--env=CONSUL_UID=me']),
      outcome(['--cap-drop=NET_BIND_SERVICE', '--env=CONSUL_ALLOW_PRIVILEGED_PORTS=']),
    ])
    assert.match(version.output, /^Consul v1\.16\.4\n/)
    assert.deepEqual(shell, { code: 7, output: '' })
    const messages = [
      /CONSUL_CLIENT_INTERFACE: interface 'eth7' not found \(available: lo\)\n$/,
      /CONSUL_LOCAL_CONFIG is not JSON: .* at line 1, column 17\n$/,
      /CONSUL_LOCAL_CONFIG cannot be written to \/consul\/config\/local\.json: mount a volume or a tmpfs there\n$/,
      /CONSUL_UID and CONSUL_GID must be numbers, not 'me' and '1000'\n$/,
      /CONSUL_ALLOW_PRIVILEGED_PORTS: this container lacks the capability NET_BIND_SERVICE\n$/,
    ]
    for (const [n, message] of messages.entries()) {
      assert.equal(refused[n]!.code, 1)
      assert.match(refused[n]!.output, message)
    }
  })
}
