/** `consul connect envoy` and `consul troubleshoot` with real Envoys. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, readFileSync, readlinkSync, realpathSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { writeAll } from '../../support/certificates.ts'
import {
  type Envoy,
  envoyBinary,
  freePort,
  http,
  type Mesh,
  NO_ENVOY,
  type Service,
  startEnvoy,
  startMesh,
} from '../../support/envoy.ts'
import { ROOT, runCommand } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { MANAGEMENT } from '../../support/secured.ts'

async function troubleshoot({ adminPort }: Envoy, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(['troubleshoot', ...args], {
    env: { ENVOY_ADMIN_ENDPOINT: `localhost:${adminPort}` },
  })
  assert.deepEqual([code, stderr], [0, ''])
  return stdout.replaceAll(/[\da-f-]{36}\.consul/g, 'TD')
}

for (const kind of ['ours', '1.16.4'] as const) {
  describe(`sidecars of ${kind} agents`, { skip: NO_ENVOY || (kind !== 'ours' && NO_CONSUL_1_16) }, () => {
    let mesh: Mesh
    let api: Service
    let web: Service
    before(async () => {
      mesh = await startMesh({ serverKind: kind, clientKind: kind })
      const AccessLogs = {
        Enabled: true,
        Type: 'file',
        Path: join(mesh.folder, 'access.log'),
        TextFormat: 'got %REQ(:PATH)%',
      }
      await mesh.config(
        { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' }, AccessLogs },
        { Kind: 'service-resolver', Name: 'api', Failover: { '*': { Service: 'spare' } } },
      )
      await mesh.allow('web', 'api')
      ;[api, web] = await Promise.all([
        mesh.service('api', { version: 'oldest' }),
        mesh.service('web', { upstreams: ['api', 'db'], envoyArgs: ['--file-flush-interval-msec', '50'] }),
      ])
      await mesh.reaches(web.upstream('api'), 'api')
    })
    after(() => mesh?.stop())

    test('the command becomes Envoy, and the token is in no argument and no named file', {
      skip: process.platform !== 'linux',
    }, () => {
      const proc = `/proc/${web.envoy.child.pid}`
      assert.equal(readlinkSync(`${proc}/exe`), realpathSync(envoyBinary()!))
      assert.ok(!readFileSync(`${proc}/cmdline`, 'utf8').includes(web.token))
      assert.ok(readFileSync(`${proc}/fd/0`, 'utf8').includes(web.token))
      assert.match(readlinkSync(`${proc}/fd/0`), / \(deleted\)$/)
    })

    test("proxy-defaults' access log covers the admin API", async () => {
      await web.envoy.admin('/server_info')
      const logged = () => readFile(join(mesh.folder, 'access.log'), 'utf8')
      await mesh.until('the log line', async () => (await logged()).includes('got /server_info\n'))
    })

    test('metrics are tagged with their source and destination', async () => {
      const lines = (await api.envoy.admin('/stats/prometheus')) + (await web.envoy.admin('/stats/prometheus'))
      assert.match(
        lines,
        /^envoy_cluster_upstream_cx_total\{(?=.*consul_destination_service="db")(?=.*consul_source_service="web")/m,
      )
      assert.match(
        lines,
        /^envoy_http_downstream_rq_total\{(?=.*consul_upstream_service="api")(?=.*consul_upstream_datacenter="dc1")/m,
      )
    })

    test('troubleshoot lists the upstreams and follows them to their endpoints', async () => {
      assert.match(
        await troubleshoot(web.envoy, 'upstreams'),
        /^==> Upstreams \(explicit upstreams only\) \(2\)\n\n {2}api\n {2}db\n==> .*\(0\)\n/,
      )
      assert.deepEqual(
        (await troubleshoot(web.envoy, 'proxy', '-upstream-envoy-id=api'))
          .replace(/detected \d+/, 'detected N')
          .split('\n')
          .slice(0, 9),
        [
          '==> Validation',
          ' ✓ Certificates are valid',
          ' ✓ Envoy has 0 rejected configurations',
          ' ✓ Envoy has detected N connection failure(s)',
          ' ✓ Listener for upstream "api" found',
          ' ✓ Route for upstream "api" found',
          ' ✓ Cluster "api.default.dc1.internal.TD" for upstream "api" found',
          ' ✓ Healthy endpoints for aggregate cluster "api.default.dc1.internal.TD" for upstream "api" found',
          ' ✓ Upstream resources are valid',
        ],
      )
      assert.match(
        await troubleshoot(web.envoy, 'proxy', '-upstream-envoy-id=db'),
        /^ ! No healthy endpoints for cluster "db\./m,
      )
      assert.match(
        await troubleshoot(api.envoy, 'proxy', '-upstream-envoy-id=db'),
        /Certificates are valid.*! No listener/s,
      )
    })

    test('-node-name reads the catalog, and the gRPC port is discovered', async () => {
      const flags = ['-bootstrap', `-proxy-id=${web.proxyId}`, `-node-name=${mesh.client.name}`]
      const env = { ...mesh.client.env, CONSUL_GRPC_ADDR: '', CONSUL_HTTP_TOKEN: MANAGEMENT }
      const { stdout, stderr } = await runCommand(['connect', 'envoy', ...flags], { env })
      assert.equal(stderr, '')
      assert.equal(JSON.parse(stdout).admin.access_log.length, 1)
      assert.match(stdout, new RegExp(`"port_value": ${mesh.client.grpcPort}\\b.*BEGIN CERTIFICATE`, 's'))
    })

    if (kind !== 'ours') {
      test("the proxy's identity and tags equal those from Consul's command", async () => {
        const args = ['connect', 'envoy', '-bootstrap', '-sidecar-for=web']
        const env = { ...mesh.client.env, CONSUL_HTTP_TOKEN: web.token }
        const ours = JSON.parse((await runCommand(args, { env })).stdout)
        const theirs = JSON.parse((await runCommand(args, { env, command: process.env.REAL_CONSUL_1_16 })).stdout)
        for (const key of ['node', 'stats_config', 'layered_runtime']) assert.deepEqual(ours[key], theirs[key])
      })
      return
    }

    for (const version of ['oldest', 'newest'] as const) {
      test(`the ${version} Envoy serves and pushes metrics as Proxy.Config says`, async (context) => {
        const [prometheus, stats, ready] = [await freePort(), await freePort(), await freePort()]
        const statsd = createSocket('udp4').bind(0, '127.0.0.1')
        context.after(() => statsd.close())
        await once(statsd, 'listening')
        let pushed = ''
        statsd.on('message', (packet) => (pushed = String(packet)))
        const pair = await mesh.ca.issue({ ips: ['127.0.0.1'] })
        const files = writeAll(join(mesh.folder, version), { ca: mesh.ca.cert, cert: pair.cert, key: pair.key })
        const Config = {
          envoy_prometheus_bind_addr: `127.0.0.1:${prometheus}`,
          envoy_stats_bind_addr: `127.0.0.1:${stats}`,
          envoy_dogstatsd_url: `udp://$HOST_IP:${statsd.address().port}`,
          envoy_stats_tags: ['team=blue'],
          envoy_stats_flush_interval: '0.5s',
          envoy_telemetry_collector_bind_socket_dir: mesh.folder,
        }
        const { envoy } = await mesh.service(`metrics-${version}`, {
          version,
          proxy: { Config },
          env: { HOST_IP: '127.0.0.1' },
          args: [
            ...Object.entries(files).map(([name, path]) => `-prometheus-${name}-file=${path}`),
            ...[
              '-prometheus-scrape-path=/scrape',
              '-envoy-ready-bind-address=127.0.0.1',
              `-envoy-ready-bind-port=${ready}`,
            ],
          ],
        })
        async function scrape(port: number, path: string): Promise<string> {
          const [response] = await once(
            get({ host: '127.0.0.1', port, path, ca: mesh.ca.cert, agent: false }),
            'response',
          )
          return `${(response as IncomingMessage).statusCode} ${await text(response)}`
        }
        assert.match(await scrape(prometheus, '/scrape'), /^200 .*envoy_server_live\{[^}]*team="blue"/s)
        assert.match(await scrape(stats, '/stats?filter=server.live'), /^200 server\.live: 1/)
        assert.equal(await scrape(stats, '/config_dump'), '404 ')
        assert.equal((await http(ready, { path: '/ready' })).body, 'LIVE\n')
        await envoy.until('a DogStatsD packet', async () => pushed.includes('team:blue'))
        await envoy.until(
          "a push to the collector's socket",
          async () => (await envoy.stat(/^cluster\.consul_telemetry_collector_loopback\.upstream_rq_total$/)) > 0,
        )
        await envoy.stop()
      })
    }

    test('without execve, Envoy is a child that gets the signals and sets the exit code', async () => {
      const { id, port, token } = await mesh.register('supervised')
      const envoy = await startEnvoy({
        wrapper: [process.execPath, '--import=data:text/javascript,delete process.execve'],
        command: join(ROOT, 'src/main/main.ts'),
        args: [`-sidecar-for=${id}`, `-token=${token}`],
        env: mesh.client.env,
      })
      const closed = once(envoy.child, 'close')
      try {
        await envoy.listening(port)
        if (process.platform === 'linux')
          assert.equal(readlinkSync(`/proc/${envoy.child.pid}/exe`), realpathSync(process.execPath))
      } finally {
        envoy.child.kill('SIGTERM')
      }
      assert.deepEqual(await closed, [0, null])
      assert.match(envoy.output(), /caught ENVOY_SIGTERM/)
    })

    test('pipe-bootstrap writes to a named pipe and removes it', async () => {
      const pipe = join(mesh.folder, 'bootstrap.pipe')
      execFileSync('mkfifo', [pipe])
      const [received, { code }] = await Promise.all([
        readFile(pipe, 'utf8'),
        runCommand(['connect', 'envoy', 'pipe-bootstrap', pipe], { input: '{}' }),
      ])
      assert.deepEqual([received, code, existsSync(pipe)], ['{}', 0, false])
    })
  })
}
