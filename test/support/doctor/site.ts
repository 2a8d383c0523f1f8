/**
 * The machines of the guides' tests, with Proconsul installed and an operator's login on each: `consul`, `sudo`, `ssh`,
 * `systemctl`, `journalctl` and `timedatectl` work, CONSUL_HTTP_TOKEN is the management token, and the CA's files are
 * in the working directory. /etc/consul.d is the configuration, and /opt/consul the data directory.
 */
import { execFile } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { startMachines } from '../../system/docs/machines.ts'
import { CONSUL } from '../process.ts'
import { openShell, type Shell } from '../shell.ts'
import { makeUntil } from '../until.ts'

const COMMAND_TIMEOUT_MS = 120_000
const WAIT_MS = 90_000
/** Old enough to have issued a certificate that has expired since. */
const CA_AGE_S = 400 * 86_400

export interface Outcome {
  code: number
  stdout: string
  stderr: string
}

export interface Site {
  /** By machine. */
  addresses: Readonly<Record<string, string>>
  managementToken: string
  gossipKey: string
  /** The tokens and keys that the site has handed out. */
  secrets: Set<string>
  /** Runs a Bash script on a machine. It ends at the first command that fails. */
  run(machine: string, script: string, input?: string): Promise<Outcome>
  /** Like `run`, but throws if the script fails. @returns its trimmed stdout */
  sh(machine: string, script: string, input?: string): Promise<string>
  /** A shell that keeps its variables between commands. */
  logIn(machine: string): Shell
  /** Writes a file of /etc/consul.d, for the agent's user. */
  configure(machine: string, file: string, text: string): Promise<void>
  /** Calls the machine's agent with the management token. @returns the parsed JSON, if there is any */
  api<T = unknown>(machine: string, method: string, path: string, body?: unknown): Promise<T>
  /** Repeats a script until its stdout and stderr match, whatever its exit code. */
  shows(machine: string, script: string, pattern: RegExp): Promise<void>
  /** Waits until an action succeeds. */
  eventually(what: string, action: () => Promise<unknown>): Promise<void>
  /** The end of each agent's log. */
  logs(): Promise<string>
  /** Ends all processes, and deletes all files. */
  stop(): Promise<void>
}

const tool = (name: string) => readFileSync(join(import.meta.dirname, 'tools', name), 'utf8')

/**
 * What each machine has in /usr/local/bin. A machine's clock is off while /etc/clock-offset holds a number of seconds.
 */
function toolsOf(managementToken: string): Record<string, string> {
  return {
    systemctl: tool('systemctl.sh'),
    ssh: tool('ssh.sh'),
    sshd: tool('sshd.sh'),
    sudo: tool('sudo.sh'),
    'shift-clock.cjs': tool('shift-clock.cjs'),
    'shifted-node': `#!/bin/sh\nexec '${process.execPath}' --require /usr/local/bin/shift-clock.cjs "$@"\n`,
    timedatectl: '#!/bin/sh\n[ "$*" != "set-ntp true" ] || rm -f /etc/clock-offset\n',
    login: `#!/bin/sh\numask 022\nexec env -C /root HOME=/root CONSUL_HTTP_TOKEN=${managementToken} "$@"\n`,
    consul: `#!/bin/sh
[ ! -e /etc/clock-offset ] || export PROCONSUL_NODE=/usr/local/bin/shifted-node
export NODE_COMPILE_CACHE=/run/site/compiled
exec '${CONSUL}' "$@"\n`,
  }
}

/** /opt is a file system of its own, so that a test can fill it. */
const install = (shared: string) => `
ln -s ${shared} /run/site
cp /run/site/bin/* /usr/local/bin
mv /usr/local/bin/consul /usr/bin/consul
cp /run/site/hosts /etc/hosts
getent passwd consul >/dev/null || useradd --system --user-group --home-dir /opt/consul consul
mount -t tmpfs -o size=8g,mode=755 none /opt
rm -rf /etc/consul.d
mkdir -p /etc/systemd/system
touch /etc/systemd/system/consul.service
install -d -m 750 -o consul -g consul /opt/consul /etc/consul.d
mkfifo "/run/site/$(hostname).ssh"
setsid /usr/local/bin/sshd </dev/null >/dev/null 2>&1 &`

function execute([command, ...args]: [string, ...string[]], input = ''): Promise<Outcome> {
  return new Promise((done) => {
    const options = { timeout: COMMAND_TIMEOUT_MS, maxBuffer: 64 << 20 }
    const child = execFile(command, args, options, (error, stdout, stderr) =>
      done({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr }),
    )
    child.stdin!.on('error', () => {}).end(input)
  })
}

function outputOf(what: string, { code, stdout, stderr }: Outcome): string {
  if (code !== 0) throw new Error(`exit code ${code} of ${what}\n${stdout}${stderr}`)
  return stdout.trim()
}

/** Makes a directory that all machines see, since they share /dev. */
function makeShared(addresses: Record<string, string>, managementToken: string): string {
  const shared = mkdtempSync('/dev/shm/proconsul-site-')
  for (const folder of ['bin', 'compiled']) mkdirSync(join(shared, folder))
  chmodSync(shared, 0o755)
  chmodSync(join(shared, 'compiled'), 0o1777)
  for (const [name, text] of Object.entries(toolsOf(managementToken)))
    writeFileSync(join(shared, 'bin', name), text, { mode: 0o755 })
  const hosts = Object.entries({ localhost: '127.0.0.1', ...addresses }).map(([name, ip]) => `${ip} ${name}\n`)
  writeFileSync(join(shared, 'hosts'), hosts.join(''))
  return shared
}

async function eventually(what: string, action: () => Promise<unknown>): Promise<void> {
  let failure: unknown
  await makeUntil(WAIT_MS, () => String(failure))(what, async () => {
    try {
      await action()
      return true
    } catch (error) {
      failure = error
      await new Promise((done) => setTimeout(done, 200))
      return false
    }
  })
}

/** @param addresses by hostname, in 10.0.0.0/24 */
export async function startSite(addresses: Record<string, string>): Promise<Site> {
  const names = Object.keys(addresses)
  const [managementToken, gossipKey] = [randomUUID(), randomBytes(32).toString('base64')]
  const machines = await startMachines(addresses)
  const shared = makeShared(addresses, managementToken)
  const login = (machine: string): [string, ...string[]] => [...machines.on(machine), 'login']
  const site: Site = {
    addresses,
    managementToken,
    gossipKey,
    secrets: new Set([managementToken, gossipKey]),
    run: (machine, script, input) =>
      execute([...login(machine), 'bash', '--norc', '-eo', 'pipefail', '-c', script], input),
    sh: async (machine, script, input) => outputOf(`${machine}$ ${script}`, await site.run(machine, script, input)),
    logIn: (machine) => openShell(login(machine)),
    async configure(machine, file, text) {
      await site.sh(machine, `cd /etc/consul.d; cat >${file}; chown consul: ${file}; chmod 600 ${file}`, text)
    },
    async api(machine, method, path, body) {
      const curl = `curl -sS -m 10 --fail-with-body -X ${method} -H "X-Consul-Token: $CONSUL_HTTP_TOKEN"`
      const data = body === undefined ? '' : '--data-binary @-'
      const text = await site.sh(machine, `${curl} ${data} 'http://127.0.0.1:8500${path}'`, JSON.stringify(body))
      return text === '' ? undefined : JSON.parse(text)
    },
    shows: (machine, script, pattern) =>
      eventually(`${pattern} from ${machine}$ ${script}`, async () => {
        const { stdout, stderr } = await site.run(machine, script)
        if (!pattern.test(stdout + stderr)) throw new Error((stdout + stderr).slice(-3000))
      }),
    eventually,
    async logs() {
      const tails = await Promise.all(names.map((name) => site.run(name, 'journalctl | tail -n 12 | cut -c -400')))
      return tails.map(({ stdout }, index) => `--- log of ${names[index]}\n${stdout}`).join('')
    },
    async stop() {
      await machines.stop()
      rmSync(shared, { recursive: true, force: true })
    },
  }
  return orStop(site, async () => {
    const installOn = async (name: string) =>
      outputOf(`the installation on ${name}`, await execute([...machines.on(name), 'sh', '-ec', install(shared)]))
    await Promise.all(names.map(installOn))
    const createCa = `echo -${CA_AGE_S} >/etc/clock-offset; consul tls ca create; rm /etc/clock-offset`
    await site.sh(names[0]!, `${createCa}; cp consul-agent-ca*.pem /run/site`)
    const copyCa = `cp /run/site/consul-agent-ca*.pem .
      install -d -o consul -g consul /etc/consul.d/tls
      install -m 600 -o consul -g consul consul-agent-ca.pem /etc/consul.d/tls`
    await Promise.all(names.map((name) => site.sh(name, copyCa)))
  })
}

/** Runs a step of a site's setup, and stops the site if it fails. */
export async function orStop<S extends Site>(site: S, step: () => Promise<unknown>): Promise<S> {
  try {
    await step()
    return site
  } catch (error) {
    const logs = await site.logs()
    await site.stop()
    throw new Error(`${error}\n${logs}`, { cause: error })
  }
}
