/**
 * A secured datacenter on Windows, under Wine: a durable server and a client agent, with TLS and default deny. All
 * paths contain a space, and files are encoded as Notepad and PowerShell save them. The tests share the agents.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { freePorts, type Ports } from '../../support/process.ts'
import { PATIENT_GOSSIP } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'
import { NO_EXECUTABLE, NO_WINE, openWine, type Wine, type WineProcess } from './wine.ts'

const TOKEN = '11111111-1111-1111-1111-111111111111'
type Name = 'server' | 'client'

const crlf = (text: string) => text.replaceAll('\n', '\r\n')
const utf16 = (text: string) => Buffer.from(`\ufeff${crlf(text)}`, 'utf16le')

suite('on Windows', { skip: NO_WINE }, () => {
  let wine: Wine
  let ports: Record<Name, Ports>
  const agents: Partial<Record<Name, WineProcess>> = {}
  const until = makeUntil(120_000, () =>
    Object.values(agents).reduce((all, one) => all + one.output().slice(-4000), ''),
  )

  const path = (name: string) => `${wine.folder.windows}\\${name}`
  const local = (name: string) => join(wine.folder.unix, name)
  const cliEnv = () => ({ CONSUL_HTTP_ADDR: `127.0.0.1:${ports.client.http}`, CONSUL_HTTP_TOKEN_FILE: path('token') })
  const consul = (args: string[], input?: string) => wine.run([...wine.consul, ...args], cliEnv(), input)
  const startAgent = (name: Name) => wine.start([...wine.consul, 'agent', '-config-dir', path(`${name}.d\\`)])

  async function api(name: Name, route: string, body?: unknown): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${ports[name].http}/v1/${route}`, {
      headers: { 'X-Consul-Token': TOKEN },
      // Under Wine, a connection made just after the start is sometimes never read. `until` then makes another.
      signal: AbortSignal.timeout(30_000),
      ...(body !== undefined && { method: 'PUT', body: typeof body === 'string' ? body : JSON.stringify(body) }),
    })
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return text
  }

  /** Registers a check. @returns the status and output of its first run */
  async function check(ID: string, definition: object): Promise<[status: string, output: string]> {
    const body = { ID, Name: ID, Interval: '1s', Timeout: '100s', ...definition }
    // An agent that has just started cannot resolve the token yet.
    await until(`the registration of ${ID}`, async () => (await api('client', 'agent/check/register', body)) === '')
    let found = { Status: '', Output: '' }
    await until(`a result of ${ID}`, async () => {
      found = JSON.parse(await api('client', 'agent/checks'))[ID]
      return found.Output !== ''
    })
    await api('client', `agent/check/deregister/${ID}`, '')
    return [found.Status, found.Output.trim()]
  }

  function configure(name: Name, own: object): void {
    mkdirSync(local(`${name}.d`))
    const { http, dns, serfLan, serfWan, grpcTls } = ports[name]
    // For auto_encrypt, a client agent dials the servers at its own `ports.server`.
    const { server } = ports.server
    const listeners = { http, dns, server, serf_lan: serfLan, serf_wan: serfWan, grpc_tls: grpcTls }
    own = { ...own, ...PATIENT_GOSSIP, ports: listeners }
    wine.write(`${name}.d/own.json`, `\ufeff${crlf(JSON.stringify(own, null, 2))}`)
    const common = `node_name = "${name}"
      bind_addr = "127.0.0.1"
      data_dir = ${JSON.stringify(path(`${name} data`))}
      tls { defaults { ca_file = ${JSON.stringify(path('consul-agent-ca.pem'))}, verify_outgoing = true } }
      acl { enabled = true, default_policy = "deny", tokens { initial_management = "${TOKEN}", agent = "${TOKEN}" } }\n`
    wine.write(`${name}.d/common.hcl`, utf16(common))
  }

  before(async () => {
    wine = await openWine()
    ports = { server: await freePorts(), client: await freePorts() }
    await wine.run([...wine.consul, 'tls', 'ca', 'create'])
    await wine.run([...wine.consul, 'tls', 'cert', 'create', '-server'])
    wine.write('token', utf16(`${TOKEN}\n`))
    mkdirSync(local('logs'))
    const pair = { cert_file: path('dc1-server-consul-0.pem'), key_file: path('dc1-server-consul-0-key.pem') }
    configure('server', {
      server: true,
      bootstrap: true,
      auto_encrypt: { allow_tls: true },
      // RSA keys are made by a child process of the agent.
      connect: { ca_config: { private_key_type: 'rsa', private_key_bits: 2048 } },
      tls: { internal_rpc: { ...pair, verify_incoming: true, verify_server_hostname: true } },
      raft_snapshot_threshold: 20,
      raft_trailing_logs: 5,
      raft_snapshot_interval: '1s',
      log_file: path('logs\\'),
      log_rotate_bytes: 500,
      log_rotate_max_files: 2,
      audit: { enabled: true, sink: { file: { type: 'file', format: 'json', path: path('audit\\audit.json') } } },
    })
    configure('client', {
      retry_join: [`127.0.0.1:${ports.server.serfLan}`],
      retry_interval: '1s',
      auto_encrypt: { tls: true },
      enable_script_checks: true,
      disable_remote_exec: false,
      disable_host_node_id: false,
      watches: [{ type: 'key', key: 'watched', token: TOKEN, handler: 'watch.bat "from watch.txt"' }],
    })
    wine.write('copy.js', "fs = require('fs'); fs.writeFileSync(process.argv[2], fs.readFileSync(0))")
    wine.write('watch.bat', crlf(`@"${wine.node}" copy.js %1\n`))
    agents.server = startAgent('server')
    await until('a leader', async () => (await api('server', 'kv/first', 'x')) === 'true')
    agents.client = startAgent('client')
    await until('the client agent', async () => (await api('client', 'health/node/client')).includes('passing'))
  })
  after(() => wine?.close())

  test('a batch file is found without its extension, and its arguments are not interpreted', async () => {
    wine.write('args.js', 'console.log(JSON.stringify(process.argv.slice(2)))')
    wine.write('args.bat', crlf(`@"${wine.node}" args.js %*\n@exit /b 1\n`))
    const args = ['plain', 'a b', '', 'x&echo injected', 'a|b>c', '"&echo x', 'é中', 'C:\\folder\\']
    // The cmd.exe of Wine 8 expands variables twice.
    if (!NO_EXECUTABLE) args.push('%OS%')
    assert.deepEqual(await check('batch', { Args: [path('args'), ...args] }), ['warning', JSON.stringify(args)])
    const missing = 'exec: "args": executable file not found in $PATH'
    assert.deepEqual(await check('missing', { Args: ['args'] }), ['critical', missing])
  })

  test('a script check that hangs becomes critical', async () => {
    const Args = [wine.node, '-e', 'setInterval(() => {}, 1000)']
    const result = await check('hangs', { Args, Timeout: '1s', Status: 'passing' })
    assert.deepEqual(result, ['critical', 'Timed out (1s) running check'])
  })

  test('os_service checks report the state of a service', async () => {
    await wine.run(['sc', 'create', 'idle', 'binpath=', 'C:\\idle.exe'])
    // Normally it is running already.
    await wine.start(['net', 'start', 'PlugPlay']).exited
    const [running, stopped, missing] = await Promise.all(
      ['PlugPlay', 'idle', 'missing'].map((OSService) => check(OSService, { OSService })),
    )
    assert.deepEqual(running, ['passing', 'Service "PlugPlay" is healthy'])
    assert.deepEqual(stopped, ['critical', 'service status: Stopped - OS Service unhealthy'])
    assert.match(missing!.join(), /^warning,error accessing service/)
  })

  test('lock, exec and watches run their commands in cmd.exe', async () => {
    assert.match(await consul(['lock', '-child-exit-code', 'locked', 'echo held=%CONSUL_LOCK_HELD%']), /held=true/)
    await api('client', 'kv/watched', 'new')
    await until('the watch', async () => readFileSync(local('from watch.txt'), 'utf8').includes(btoa('new')))
    // The command ends once no node has responded for `-wait`, so the test waits for the output instead.
    const exec = wine.start([...wine.consul, 'exec', '-node=client', '-wait=100s', '-'], cliEnv(), '@echo os=%OS%\r\n')
    await until('the output of exec', async () => /os=Windows_NT.*finished with exit code 0/s.test(exec.output()))
    exec.kill('SIGKILL')
    await exec.exited
  })

  test('snapshots are saved over an existing file, and restored', async () => {
    wine.write('backup.snap', 'old')
    await api('client', 'kv/saved', 'before')
    assert.match(await consul(['snapshot', 'save', path('backup.snap')]), /^Saved and verified/)
    await api('client', 'kv/saved', 'after')
    await consul(['snapshot', 'restore', path('backup.snap')])
    await until('the restored value', async () => (await api('client', 'kv/saved?raw')) === 'before')
  })

  test("a timeout, a lost lock and Ctrl-C kill a batch file's children", { skip: NO_EXECUTABLE }, async () => {
    wine.write('hang.js', "require('net').connect(process.argv[2], '127.0.0.1').on('error', () => {})")
    wine.write('hang.bat', crlf(`@"${wine.node}" hang.js %1\n`))
    // The program runs for as long as its connection is open.
    await using listener = createServer().listen(0, '127.0.0.1')
    await once(listener, 'listening')
    const port = String((listener.address() as AddressInfo).port)
    async function assertKilled(kill: () => unknown): Promise<void> {
      const [socket] = (await once(listener, 'connection')) as [Socket]
      const closed = new Promise((done) => socket.on('error', () => {}).on('close', done))
      await kill()
      await closed
    }
    await Promise.all([assertKilled(() => {}), check('tree', { Args: [path('hang.bat'), port], Timeout: '20s' })])
    const lock = () => wine.start([...wine.consul, 'lock', 'tree', `hang.bat ${port}`], cliEnv())
    const interrupted = lock()
    await assertKilled(() => interrupted.kill('SIGINT'))
    await interrupted.exited
    const lost = lock()
    await assertKilled(async () => {
      const [{ Session }] = JSON.parse(await api('client', 'kv/tree/.lock'))
      await api('client', `session/destroy/${Session}`, '')
    })
    await lost.exited
  })

  test('a second agent cannot use the data directory', async () => {
    const second = startAgent('client')
    assert.equal(await second.exited, 1)
    assert.match(second.output(), /is in use by process \d+/)
  })

  test('on Ctrl-C a client agent leaves', async () => {
    agents.client!.kill('SIGINT')
    await agents.client!.exited
    assert.match(agents.client!.output(), /Gracefully shutting down agent.*Exit code/s)
  })

  test('the agent runs as a service, and leaves when that is stopped', { skip: NO_EXECUTABLE }, async () => {
    const line = `"${wine.consul[0]}" agent -config-dir "${path('client.d')}" -log-file "${path('service.log')}"`
    const isIn = (state: string) => async () => (await wine.run(['sc', 'query', 'Consul'])).includes(state)
    await wine.run(['sc', 'create', 'Consul', 'binpath=', line])
    await wine.run(['sc', 'start', 'Consul'])
    await until('the service to run', isIn('RUNNING'))
    const log = () => readFileSync(local('service.log'), 'utf8')
    await until('the agent', async () => log().includes('agent running'))
    assert.deepEqual(await check('self', { OSService: 'Consul' }), ['passing', 'Service "Consul" is healthy'])
    await wine.run(['sc', 'stop', 'Consul'])
    await until('the service to stop', isIn('STOPPED'))
    assert.match(log(), /Gracefully shutting down agent.*Exit code/s)
  })

  test('a killed server recovers from its snapshot and log, and has rotated its log file', async () => {
    const snapshots = () => agents.server!.output().split('snapshot complete').length
    const before = snapshots()
    let written = 0
    await until('three snapshots', async () => {
      // Enough to fill several segments of the log.
      for (let n = 0; n < 10; n++) await api('server', 'kv/large', 'x'.repeat(100_000))
      await api('server', 'kv/count', String(++written))
      return snapshots() >= before + 3
    })
    assert.doesNotMatch(agents.server!.output(), /failed to (remove|take)|EPERM|EBUSY/)
    agents.server!.kill('SIGKILL')
    await agents.server!.exited
    await until('Wine to release the lock and the ports', async () => {
      const server = startAgent('server')
      agents.server = server
      await until('the start', async () => /agent running|Exit code|in use/.test(server.output()))
      return !server.output().includes('in use')
    })
    await until('the last write', async () => (await api('server', 'kv/count?raw')) === String(written))
    assert.match(agents.server!.output(), /restored from snapshot/)
    agents.server!.kill('SIGINT')
    await agents.server!.exited
    assert.match(readdirSync(local('logs')).sort().join(), /^(consul-\d+\.log,){2}consul\.log$/)
    assert.ok(existsSync(local('audit/audit.json')))
  })
})
