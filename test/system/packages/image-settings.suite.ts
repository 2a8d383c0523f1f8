/** How the image treats a container's users and groups, and settings for Bitnami's image. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { STORED, unpackConsulData } from '../../../src/host/consul-data/consul-data.testing.ts'
import type { Podman } from '../../support/podman.ts'

const SERVER = ['agent', '-server', '-bootstrap', '-bind=127.0.0.1']
const variables = (...settings: string[]) => settings.map((setting) => `--env=${setting}`)

function folderOf(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-volume-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

export function imageSettings({ start }: Podman): void {
  async function leading(t: TestContext, options: string[], ...args: string[]) {
    const agent = start(options, ...args)
    t.after(agent.kill)
    await agent.printed(/New leader elected/)
    return agent
  }

  test("the agent keeps the container's added groups, but not root's", async (t) => {
    const groups = join(folderOf(t), 'group')
    writeFileSync(groups, 'root:x:0:root\ndisk:x:6:root\nconsul:x:1000:\n')
    const agent = await leading(t, ['--group-add=998', '--group-add=4000', `--volume=${groups}:/etc/group:ro`])
    const status = await agent.exec('sh', '-c', 'cat /proc/$(pgrep -xo consul)/status')
    assert.match(status, /^Groups:\s998 1000 4000\s*$/m)
  })

  // fs.protected_symlinks applies to the whole machine, so these check its condition: a sticky directory.
  test('any user can write to its directories, also on a tmpfs, and they are not sticky', async (t) => {
    const user = ['--user=1234', '--cap-drop=ALL', '--security-opt=no-new-privileges', '--env=CONSUL_LOCAL_CONFIG={}']
    for (const mounts of [[], ['--read-only', '--tmpfs=/consul/config', '--tmpfs=/consul/data']]) {
      const agent = await leading(t, [...user, ...mounts], ...SERVER)
      assert.equal(await agent.exec('stat', '-c', '%a', '/consul/config', '/consul/data'), '777\n777\n')
    }
  })

  test("a configuration volume from an earlier release's image is no longer sticky", async (t) => {
    const config = folderOf(t)
    execFileSync('chown', ['100:1000', config])
    chmodSync(config, 0o1777)
    assert.equal(await start([`--volume=${config}:/consul/config`], 'true').ended, 0)
    assert.equal(statSync(config).mode & 0o7777, 0o777)
  })

  test("it names the settings for Bitnami's image that it ignores, without their values", async (t) => {
    const options = [
      ...variables('CONSUL_BOOTSTRAP_EXPECT=3', 'CONSUL_GOSSIP_ENCRYPTION_KEY=hush', 'CONSUL_AGENT_MODE_FILE=/hush'),
      ...[`--volume=${folderOf(t)}:/bitnami/consul`, `--volume=${folderOf(t)}:/opt/bitnami/consul/conf`],
    ]
    const dev = (await leading(t, options, 'agent', '-dev')).output()
    assert.match(dev, /variables: CONSUL_BOOTSTRAP_EXPECT CONSUL_GOSSIP_ENCRYPTION_KEY CONSUL_AGENT_MODE_FILE\n/)
    assert.match(dev, /volumes: \/bitnami \/opt\/bitnami\n.*dev mode and KEEPS NO DATA/)
    assert.doesNotMatch(dev, /hush/)
    const server = (await leading(t, options, ...SERVER)).output()
    assert.match(server, /KEEPS NO DATA in \/bitnami.* directory is \/consul\/data\.\n/)
  })

  test("it converts a volume of Bitnami's image, and warns about nothing that it or Kubernetes uses", async (t) => {
    const volume = folderOf(t)
    unpackConsulData(join(volume, 'consul'))
    execFileSync('chown', ['-R', '1001:0', volume])
    const options = [
      ...['--user=1001', `--volume=${volume}:/bitnami`],
      ...variables('CONSUL_DATA_DIR=/bitnami/consul', 'PROCONSUL_MIGRATE_DATA=true', 'CONSUL_BIND_INTERFACE=lo'),
      ...variables('CONSUL_LOCAL_CONFIG={}', 'CONSUL_HTTP_ADDR=127.0.0.1:8500', 'CONSUL_HTTP_TOKEN_FILE=/token'),
      ...variables('CONSUL_PORT=tcp://127.0.0.1:8500', 'CONSUL_SERVICE_HOST=127.0.0.1', 'CONSUL_UI_SERVICE_PORT=80'),
      ...variables('CONSUL_DNS_PORT=udp://127.0.0.1:53', 'CONSUL_ENV_CONSUL_BOOTSTRAP_EXPECT=3', 'CONSUL_DOMAIN='),
    ]
    const output = (await leading(t, options, 'agent', '-server')).output()
    assert.match(output, new RegExp(STORED.nodeId))
    assert.doesNotMatch(output, /Bitnami/)
  })
}
