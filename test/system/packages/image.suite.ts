/** The container image under podman, with its own storage, and either no network or test namespaces. */

import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { makeNamespaces, namespacesUnavailable } from '../../support/namespaces.ts'
import { runCommand } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'

const NAME = 'localhost/proconsul:latest'

/** @returns why containers cannot run here, or undefined */
export function whyNoContainers(): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root to run containers'
  if (!isInstalled('podman')) return 'needs podman'
  return installed('image') === undefined ? needs('image') : undefined
}

const isInstalled = (program: string) => spawnSync(program, ['--version']).status === 0

/** @param packages the output directory of `npm run package` */
export function image(packages: string): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-containers-'))
  const storage = [`--root=${folder}/root`, `--runroot=${folder}/run`, '--log-level=error']
  const env = { CONTAINERS_CONF: join(folder, 'containers.conf') }
  const podman = (...args: string[]) => runCommand([...storage, ...args], { command: 'podman', env })
  let count = 0

  /** Runs a container in the foreground and collects its output. */
  function start(options: string[], ...args: string[]) {
    const name = `c${++count}`
    const network = options.some((option) => option.startsWith('--network=')) ? [] : ['--network=none']
    const all = [...storage, 'run', '--rm', `--name=${name}`, ...network, ...options, NAME, ...args]
    const child = spawn('podman', all, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    let check = () => {}
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        output += data
        check()
      })
    }
    const ended = new Promise<number | null>((done) => child.once('close', done))
    return {
      ended,
      output: () => output,
      printed: (pattern: RegExp) =>
        new Promise<void>((done, fail) => {
          check = () => pattern.test(output) && done()
          check()
          void ended.then(() => fail(new Error(`it ended without printing ${pattern}:\n${output}`)))
        }),
      exec: async (...command: string[]) => {
        const { code, stdout, stderr } = await podman('exec', name, ...command)
        assert.equal(code, 0, `${command}: ${stdout}${stderr}\n${output}`)
        return stdout
      },
      stop: async () => {
        await podman('stop', name)
        return ended
      },
      kill: async () => {
        await podman('kill', name)
        return ended
      },
    }
  }
  /** Runs a container that is expected to exit on its own. */
  async function outcome(options: string[], ...args: string[]) {
    const container = start(options, ...args)
    return { code: await container.ended, output: container.output() }
  }

  before(async () => {
    const settings = [
      '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]',
      '[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "none"',
      // Of the two runtimes, only runc supports hosts with both cgroup versions.
      ...(isInstalled('runc') ? ['runtime = "runc"'] : []),
    ]
    writeFileSync(env.CONTAINERS_CONF, settings.join('\n'))
    const archive = readdirSync(packages).find((name) => /linux.*\.tar$/.test(name))!
    const { code, stderr } = await podman('load', '--quiet', `--input=${join(packages, archive)}`)
    assert.equal(code, 0, stderr)
  })
  after(async () => {
    await podman('rm', '--all', '--force', '--time=0')
    await podman('rmi', '--all', '--force')
    rmSync(folder, { recursive: true, force: true })
  })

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
      const config = { server: true, bootstrap_expect: 3, retry_join: hosts, performance: { raft_multiplier: 1 } }
      const servers = hosts.map((host) => {
        const space = spaces.within(host, '', []).args[2]!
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
