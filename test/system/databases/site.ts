/**
 * The secured cluster of the guides, with PostgreSQL and Redis as docs/guides/databases.md sets them up, and with Vault.
 * All three run on db-1 and db-2, with their default timing, and begin with db-1 as the primary.
 */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { MANIFEST } from '../../../scripts/package/platforms.ts'
import { readPage } from '../../support/pages.ts'
import { installed, needs } from '../../support/programs.ts'
import { openShell, type Shell } from '../../support/shell.ts'
import { makeUntil } from '../../support/until.ts'
import { NO_VAULT, VAULT } from '../../support/vault.ts'
import { ADDRESSES, debianPackage, type Machines, machinesUnavailable, startMachines } from '../docs/machines.ts'

const DATABASES = installed('databases', 'bin')
export const HOSTS = { ...ADDRESSES, 'db-1': '10.0.0.31', 'db-2': '10.0.0.32' }
export type Host = keyof typeof HOSTS
export const SERVERS: Host[] = ['server-1', 'server-2', 'server-3']
export const DATABASE_HOSTS: Host[] = ['db-1', 'db-2']
export const CLIENTS: Host[] = [...DATABASE_HOSTS, 'web-1']
export const ALL = [...SERVERS, ...CLIENTS]

export const siteUnavailable = () =>
  (DATABASES === undefined && needs('databases')) || NO_VAULT || machinesUnavailable()

const PACKAGE = `proconsul_${MANIFEST.version}_amd64.deb`
const COMMAND_MS = 120_000
const WAIT_MS = 120_000

/** As in docs/guides/integrations.md. */
const VAULT_RULES = `
  key_prefix "vault/" { policy = "write" }
  service "vault" { policy = "write" }
  session_prefix "db-" { policy = "write" }`

/** What the guide expects of a machine. The stand-in for systemctl passes other units than Consul's to /usr/bin. */
const INSTALL = `
id postgres || useradd --system --user-group postgres
rm -rf /usr/lib/postgresql /var/lib/postgresql /usr/bin/systemctl
install -d -o postgres /var/lib/postgresql
mkdir -p /usr/lib/postgresql/15
ln -s ${DATABASES} /usr/lib/postgresql/15/bin
ln -sf ${DATABASES}/redis-cli /usr/local/bin
cat >/usr/bin/systemctl <<'END'
#!/bin/sh -e
[ "$*" = 'enable --now patroni' ]
env -C / HOME=/var/lib/postgresql setsid setpriv --reuid=postgres --regid=postgres --clear-groups \\
  ${DATABASES}/patroni /etc/patroni/config.yml </dev/null >/var/log/patroni.log 2>&1 &
END
chmod 755 /usr/bin/systemctl`

export class Site {
  readonly machines: Machines
  /** On the workstation, with the management token. */
  readonly reader: Shell

  static async boot(): Promise<Site> {
    return new Site(await startMachines(HOSTS))
  }

  private constructor(machines: Machines) {
    this.machines = machines
    this.reader = openShell(machines.on('workstation'))
  }

  /** Rejects if the script fails. @returns its stdout */
  async run(host: Host | 'workstation', script: string): Promise<string> {
    const [command, ...args] = this.machines.on(host)
    const running = promisify(execFile)(command, [...args, 'sh', '-ec', script], { timeout: COMMAND_MS })
    running.child.stdin!.end()
    return (await running).stdout.trim()
  }

  /** Calls the API of web-1's agent with the management token. */
  async api<T>(method: string, path: string, body = '', host: Host = 'web-1'): Promise<T> {
    const curl = `curl -sS --fail-with-body -m 20 -X ${method} -H "X-Consul-Token: ${await this.token()}"`
    return JSON.parse((await this.run(host, `${curl} -d '${body}' '127.0.0.1:8500/v1/${path}'`)) || 'null')
  }

  token(): Promise<string> {
    return readFile(join(this.machines.home, 'management.token'), 'utf8').then((text) => text.trim())
  }

  /** Runs SQL from web-1. */
  async sql(address: string, query: string): Promise<string> {
    const password = await this.run('workstation', 'cat postgres.password')
    const target = `host=${address} user=postgres password=${password} connect_timeout=5`
    return this.run('web-1', `${DATABASES}/psql '${target}' -qAtc '${query}'`)
  }

  /** Like `makeUntil`, with the end of each log in the error. */
  async until(what: string, condition: () => Promise<boolean>): Promise<void> {
    await makeUntil(WAIT_MS)(what, async () => (await condition().catch(() => false)) || sleep(500, false)).catch(
      async (error: Error) => {
        throw new Error(`${error.message}${await this.logs()}`)
      },
    )
  }

  async logs(): Promise<string> {
    const tail = 'tail -n 25 /var/log/consul.log /var/log/patroni.log /var/log/vault.log 2>/dev/null || true'
    const hosts = Object.keys(HOSTS) as Host[]
    return (await Promise.all(hosts.map(async (host) => `--- ${host}\n${await this.run(host, tail)}`))).join('\n')
  }

  serversAreHealthy(): Promise<void> {
    return this.until('three healthy voters', async () => {
      const health = await this.api<{ FailureTolerance: number }>('GET', 'operator/autopilot/health')
      return health.FailureTolerance === 1
    })
  }

  async startCluster(deb = debianPackage()): Promise<void> {
    writeFileSync(join(this.machines.home, PACKAGE), deb)
    await this.reader.follow(readPage('docs/guides/secured-cluster.md').split('\n## Register a service\n')[0]!)
    for (const host of DATABASE_HOSTS) {
      await this.reader.must(`scp ${PACKAGE} ${host}:; ssh ${host} dpkg -i ${PACKAGE}`)
      await this.reader.must(`consul cluster token create | ssh ${host} "$join"`)
    }
  }

  async followGuide(guide = readPage('docs/guides/databases.md')): Promise<void> {
    for (const host of DATABASE_HOSTS) {
      await this.run(host, INSTALL)
      const role = host === 'db-1' ? '' : `--replicaof ${HOSTS['db-1']} 6379`
      await this.run(host, `${DATABASES}/redis-server --daemonize yes --protected-mode no ${role}`)
    }
    await this.reader.follow(guide)
  }

  async startVault(): Promise<void> {
    await this.api('PUT', 'acl/policy', JSON.stringify({ Name: 'vault', Rules: VAULT_RULES }))
    const { SecretID } = await this.api<{ SecretID: string }>('PUT', 'acl/token', '{"Policies":[{"Name":"vault"}]}')
    let key: string | undefined
    for (const host of DATABASE_HOSTS) {
      const config = {
        disable_mlock: true,
        storage: { consul: { token: SecretID } },
        api_addr: `http://${HOSTS[host]}:8200`,
        listener: [{ tcp: { address: `${HOSTS[host]}:8200`, tls_disable: true } }],
      }
      const vault = (path: string, body?: object) =>
        this.run(
          host,
          `curl -sSf -m 60 ${body ? `-X PUT -d '${JSON.stringify(body)}'` : ''} ${config.api_addr}/v1/${path}`,
        )
      // One of Vault's database drivers would otherwise look for a session bus.
      const start = `HOME=/root DBUS_SESSION_BUS_ADDRESS=disabled: setsid ${VAULT} server -config=vault.json`
      await this.run(host, `echo '${JSON.stringify(config)}' >vault.json; ${start} >/var/log/vault.log 2>&1 &`)
      await this.until(`Vault listens on ${host}`, async () => !!(await vault('sys/seal-status')))
      key ??= JSON.parse(await vault('sys/init', { secret_shares: 1, secret_threshold: 1 })).keys[0]
      await vault('sys/unseal', { key })
      await this.until('Vault has an active node', async () => !!JSON.parse(await vault('sys/leader')).leader_address)
    }
  }

  /** Drops the packets between a host and others on the bridge, so that no sender gets an error. */
  async cut(host: Host, others: Host[]): Promise<void> {
    const [one, rest] = [HOSTS[host], `{ ${others.map((other) => HOSTS[other])} }`]
    const rules = `ip saddr ${one} ip daddr ${rest} drop; ip saddr ${rest} ip daddr ${one} drop;`
    const table = `table bridge cut { chain forward { type filter hook forward priority 0; ${rules} }; }`
    await this.run('workstation', `echo '${table}' | nft -f -`)
  }

  async heal(): Promise<void> {
    await this.run('workstation', 'nft flush ruleset')
  }

  async stop(): Promise<void> {
    await this.reader.close()
    await this.machines.stop()
  }
}
