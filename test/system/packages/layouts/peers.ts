/** Further Consul servers in a machine's network. They are not among its processes, and survive its reboots. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import type { SystemdMachine } from '../systemd-machine.ts'
import { configText, NEWEST_CONSUL, type Release, type Settings } from './layout.ts'

export interface Peer {
  /** `peer-2` for 127.0.0.2. */
  name: string
  address: string
  /** The URL of its HTTP API, up to `/v1`. */
  api: string
  log(): string
  /** Ends it without leaving. Its data stays. */
  kill(): Promise<void>
  /** Starts it again after `kill`, and waits until its HTTP API answers. */
  start(): Promise<void>
}

export interface PeerOptions {
  /** A layout's `consul`, for a cluster of one version. */
  consul?: Release
  /** By default, the peers elect a leader among themselves: `bootstrap_expect` is their number. */
  settings?: Settings
}

/**
 * Starts servers on 127.0.0.2, 127.0.0.3 and so on, which join each other. It waits until their HTTP APIs answer, but
 * not for a leader. They end with the machine.
 */
export async function startPeers(
  machine: SystemdMachine,
  count: number,
  { consul = NEWEST_CONSUL, settings = {} }: PeerOptions = {},
): Promise<Peer[]> {
  const addresses = Array.from({ length: count }, (_, i) => `127.0.0.${i + 2}`)
  const shared = { server: true, bootstrap_expect: count, retry_join: addresses, retry_interval: '1s', ...settings }
  const peers = addresses.map((address) => peerAt(machine, address, consul, shared))
  await Promise.all(peers.map((peer) => peer.start()))
  return peers
}

function peerAt(machine: SystemdMachine, address: string, consul: Release, settings: Settings): Peer {
  const name = `peer-${address.split('.')[3]}`
  const api = `http://${address}:8500/v1`
  const config = configText({ node_name: name, data_dir: name, bind_addr: address, client_addr: address, ...settings })
  const script = `printf %s "$1" >${name}.json && exec "$0" agent -config-file=${name}.json 2>&1`
  let log = ''
  let child: ChildProcess
  let exited: Promise<unknown>

  async function start(): Promise<void> {
    child = machine.spawnBeside(['sh', '-c', script, consul.path, config])
    child.stdout!.on('data', (chunk) => {
      log += chunk
    })
    exited = once(child, 'close')
    const answered = machine.sh(`until curl -s ${api}/status/leader; do sleep 0.1; done`).then(() => true)
    if (!(await Promise.race([answered, exited.then(() => false)]))) throw new Error(`${name} has exited:\n${log}`)
  }
  async function kill(): Promise<void> {
    child.kill('SIGKILL')
    await exited
  }
  return { name, address, api, log: () => log, kill, start }
}
