/**
 * Follows the container guide on a real Docker engine (docker-machine.ts), with its commands as they stand.
 * PROCONSUL_PACKAGES names a folder with a built image.
 *
 * It covers one host and two, and gives all containers new addresses. It does not run the guide's Compose file.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { blocksOf, readPage, sectionOf } from '../../support/pages.ts'
import { DockerHost, imageUnavailable, usePackages } from './docker-host.ts'
import { connectMachines } from './docker-machine.ts'

const GUIDE = readPage('docs/guides/containers.md')
const SKIP = imageUnavailable()
const TOKEN_FILE = '/consul/config/cluster/management.token'

const packages = usePackages(SKIP, ['image'])

/** A host whose agents run in containers of their own names. */
class ClusterHost extends DockerHost {
  /** The management token. */
  token = ''

  /** The command that calls the API in a container. It starts faster than `consul`. */
  api(container: string, path: string, options = ''): string {
    const curl = `curl -sS -m 10 -H 'X-Consul-Token: ${this.token}' ${options}`
    return `docker exec ${container} ${curl} 'localhost:8500/v1/${path}'`
  }

  async addressOf(container: string): Promise<string> {
    return this.machine.sh(`docker exec ${container} hostname -i`)
  }

  async readToken(): Promise<void> {
    await this.shows('docker logs server-1', /Synced node info/)
    this.token = await this.machine.sh(`docker exec server-1 cat ${TOKEN_FILE}`)
  }

  /** Waits until the leader counts these servers as healthy voters, at these addresses. */
  hasVoters(addresses: string[]): Promise<void> {
    const filter = '[.Servers[] | select(.Voter and .Healthy) | .Address] | sort | join(" ")'
    const expected = addresses.map((address) => `${address}:8300`).sort()
    const script = `${this.api('server-1', 'operator/autopilot/health')} | docker exec -i server-1 jq -r '${filter}'`
    return this.shows(script, new RegExp(`^${expected.join(' ')}$`))
  }
}

suite('the container guide on one Docker host', { skip: SKIP, timeout: 900_000 }, () => {
  const host = new ClusterHost()
  const SERVERS = ['server-1', 'server-2', 'server-3']
  before(() => host.start(packages))
  after(() => host.stop())

  const hasServers = async () => host.hasVoters(await Promise.all(SERVERS.map((name) => host.addressOf(name))))

  /** Waits until the agent writes through the leader, and the catalog has it as healthy at its present address. */
  async function works(name: string): Promise<void> {
    await host.shows(host.api(name, `kv/${name}`, '-X PUT'), /^true$/)
    const address = await host.addressOf(name)
    await host.shows(host.api(name, `catalog/node/${name}`), new RegExp(`"Address":"${address}"`))
    await host.shows(host.api(name, `health/node/${name}`), /"Status":"passing"/)
  }

  /** Replaces all containers. Docker hands out the addresses in this order. */
  async function recreate(names: string[], meanwhile = ''): Promise<void> {
    const start = `for name in ${names.join(' ')}; do docker run --detach --name=$name $(on $name) proconsul agent; done`
    await host.shell.must(`docker rm --force $(docker ps --quiet)\n${meanwhile}\n${start}`)
  }
  const newNetwork = (subnet: string) => `docker network rm consul; docker network create --subnet=${subnet} consul`

  test('the first example runs a dev server behind a published port', async () => {
    const [, options] = /^\$ docker run (.*)$/m.exec(GUIDE)!
    await host.shell.must(`docker run --detach --name=dev ${options}`)
    await host.shows('curl -sS 127.0.0.1:8500/v1/status/leader', /:8300"$/)
    await host.shell.must('docker rm --force dev')
  })

  test('its commands lead to a secured cluster', async () => {
    await host.shell.follow(sectionOf(GUIDE, 'A secured cluster'))
    await host.readToken()
    await hasServers()
    await works('web-1')
    const written = await host.machine.sh('docker exec server-2 cat /consul/config/cluster.hcl')
    assert.match(written, /^retry_join += \["server-1:8301"\]$/m)
  })

  test('the cluster recovers when the containers swap their addresses', async () => {
    const former = await host.addressOf('server-1')
    await recreate(['web-1', ...SERVERS])
    assert.equal(await host.addressOf('web-1'), former)
    await hasServers()
    await works('web-1')
  })

  test('it recovers in another subnet, even without the only server that join has named', async () => {
    await recreate(['server-3', 'web-1', 'server-2'], newNetwork('172.28.0.0/24'))
    await works('web-1')
    await host.shell.must('docker run --detach --name=server-1 $(on server-1) proconsul agent')
    await hasServers()
    const verify = `--cacert /consul/config/cluster/ca.pem https://${await host.addressOf('server-1')}:8501`
    await host.shows(`docker exec web-1 curl -sS ${verify}/v1/status/leader`, /^"172\.28\.0\.\d+:8300"$/)
  })

  test('files that have only addresses, as 0.5.0 wrote them, recover too, and so does a second datacenter', async () => {
    await host.shell.must(`add server-4 '-server -datacenter=dc2'`)
    const reachesOther = async () => {
      await host.shows(host.api('web-1', 'kv/far?dc=dc2', '-X PUT'), /^true$/)
      await host.shows(host.api('server-4', 'kv/far?dc=dc1', '-X PUT'), /^true$/)
    }
    await reachesOther()
    const config = '/consul/config/cluster.hcl'
    assert.match(await host.machine.sh(`docker exec server-4 cat ${config}`), /^retry_join_wan += \["server-1:8302", /m)
    const names = ['server-4', 'server-2', 'web-1', 'server-1', 'server-3']
    const edit = `s/"server-1:/"${await host.addressOf('server-1')}:/`
    for (const name of names) await host.machine.sh(`docker exec --user=consul ${name} sed -i '${edit}' ${config}`)
    await recreate(names, newNetwork('172.29.0.0/24'))
    await hasServers()
    await works('web-1')
    await reachesOther()
  })

  test('a template in -bind follows the address', async () => {
    await host.shell.must(`docker run --rm $(on alone) proconsul cluster init -bind='{{ GetInterfaceIP "eth0" }}'`)
    await recreate(['alone'], newNetwork('172.30.0.0/24'))
    const verify = '--cacert /consul/config/cluster/ca.pem https://172.30.0.2:8501'
    await host.shows(`docker exec alone curl -sS ${verify}/v1/status/leader`, /^"172\.30\.0\.2:8300"$/)
  })
})

suite('the container guide on two Docker hosts', { skip: SKIP, timeout: 900_000 }, () => {
  const [first, second] = [new ClusterHost(), new ClusterHost()]
  const [onEach, onFirst, onSecond] = blocksOf(sectionOf(GUIDE, 'A secured cluster on several hosts')).map(
    ({ text }) => text,
  ) as [string, string, string]
  before(async () => {
    for (const host of [first, second]) {
      await host.start(packages)
      await host.shell.must(onEach)
    }
    await connectMachines([first.machine, '10.0.0.11'], [second.machine, '10.0.0.12'])
  })
  after(() => Promise.all([first.stop(), second.stop()]))

  const joinAs = (name: string) => `docker run --rm --env=CONSUL_JOIN_TOKEN $(on ${name}) proconsul cluster join`

  async function passToken(flags: string): Promise<void> {
    await first.readToken()
    const create = `consul cluster token create -token-file=${TOKEN_FILE} ${flags}`
    const token = await first.shell.must(`docker exec server-1 ${create} 2>/dev/null`)
    await second.shell.must(`export CONSUL_JOIN_TOKEN=${token}`)
  }

  async function restartFirst(options: string, flags: string): Promise<void> {
    await first.shell.must(`docker rm --force server-1
      docker run --detach --name=server-1 ${options} $(on server-1) proconsul agent ${flags}`)
    await first.readToken()
  }

  test("init refuses the host's address in -bind, and writes nothing", async () => {
    const output = await first.fails('docker run --rm $(on server-1) proconsul cluster init -bind=10.0.0.11')
    assert.match(output, /cannot listen on 10\.0\.0\.11, .*\(it has 172\.17\.0\.2\).* -advertise=10\.0\.0\.11 /)
    assert.equal(await first.shell.must('docker run --rm $(on server-1) proconsul ls /consul/config'), '')
  })

  test('join names the address and port that it cannot reach, and succeeds with the same token later', async () => {
    await first.shell.must(onFirst.replace(' -advertise=10.0.0.11', ''))
    await passToken('')
    const command = `${joinAs('web-1')} 10.0.0.11`
    assert.match(await second.fails(command), /advertises 172\.17\.0\.2:8300 for RPC .* -advertise=ADDRESS/)
    await restartFirst('-p 8300:8300', '-advertise=10.0.0.11')
    assert.match(await second.fails(command), /advertises 10\.0\.0\.11:8301 for gossip \(connection refused\)/)
    await restartFirst('$(ports)', '-advertise=10.0.0.11')
    const output = await second.shell.must(command)
    assert.match(output, /sees this machine as 10\.0\.0\.12, but the agent will advertise 172\.17\.0\.2/)
    assert.match(output, /Joined as the client web-1/)
  })

  test('its commands lead to a secured cluster', async () => {
    await first.shell.must('docker rm --force server-1; docker volume rm server-1-config server-1-data')
    await first.shell.must(onFirst)
    await passToken('-server')
    assert.doesNotMatch(await second.shell.must(onSecond), /Warning/)
    await first.hasVoters(['10.0.0.11', '10.0.0.12'])
    second.token = first.token
    await second.shows(second.api('server-2', 'kv/colour', '-X PUT'), /^true$/)
    await first.shell.must('docker cp server-1:/consul/config/cluster/ca.pem /root')
    await first.shows('curl -sS --cacert /root/ca.pem https://10.0.0.12:8501/v1/status/leader', /:8300"$/)
  })

  test('it recovers when a container gets a new address behind its published ports', async () => {
    await first.shell.must('docker network create other')
    await restartFirst('--network=other $(ports)', '')
    await second.shows(second.api('server-2', 'kv/shape', '-X PUT'), /^true$/)
    await first.hasVoters(['10.0.0.11', '10.0.0.12'])
  })
})
