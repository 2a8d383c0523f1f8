/** The faults, each with the cluster that it needs. A fault lasts until its scenario ends. */
import type { Disposables } from '../../src/base/disposables.ts'
import { type Agent, call, type Layout, MANAGEMENT_TOKEN } from './cluster.ts'
import { freeze } from './disk.ts'
import { type Probes, probeHeartbeats, probeRemoteWrites } from './probes.ts'
import type { Cluster } from './roles.ts'

export interface Fault extends Layout {
  title: string
  inject(cluster: Cluster, disposables: Disposables): unknown
  /** Starts further probes. */
  probe?(cluster: Cluster): Promise<Probes>
  /** It should cause no election. It is held for a fixed time. */
  harmless?: true
}

const signal = (agent: Agent, name: NodeJS.Signals) => agent.process.child.kill(name)

function powerOff({ network }: Cluster, agent: Agent): void {
  network.isolate(agent)
  signal(agent, 'SIGKILL')
}

function pause(agent: Agent, durationMs: number): void {
  signal(agent, 'SIGSTOP')
  setTimeout(signal, durationMs, agent, 'SIGCONT')
}

function starve(agent: Agent, runMs: number): void {
  signal(agent, 'SIGSTOP')
  setInterval(() => {
    signal(agent, 'SIGCONT')
    setTimeout(signal, runMs, agent, 'SIGSTOP')
  }, 1000)
}

/** A healthy agent logs nothing, so a denied request makes it log a line. */
async function hangLog(disposables: Disposables, agent: Agent): Promise<void> {
  await freeze(disposables, agent.logs)
  call(agent, 'PUT', 'acl/policy', { body: { Name: 'denied' } }).catch(() => {})
}

/** Uses `consul restart` where the agent has it, and otherwise SIGTERM and a new process, as a service manager does. */
async function restart(agent: Agent): Promise<void> {
  const options = { token: MANAGEMENT_TOKEN }
  if ((await call(agent, 'GET', 'agent/restart', options)).value) void call(agent, 'PUT', 'agent/restart', options)
  else void agent.process.kill('SIGTERM').then(agent.relaunch)
}

const ofLeader = (title: string, inject: Fault['inject'], more?: Partial<Fault>): Fault => ({
  title,
  via: 'leader',
  inject,
  ...more,
})
const ofOther = (title: string, inject: Fault['inject'], more?: Partial<Fault>): Fault => ({
  title,
  via: 'follower',
  inject,
  ...more,
})

export const FAULTS: Record<string, Fault> = {
  'restart-client': ofOther('A client agent is restarted', (c) => restart(c.client)),
  'restart-leader': ofLeader('The leader is restarted', (c) => restart(c.leader)),
  'leader-sigterm': ofLeader('The leader gets SIGTERM', (c) => signal(c.leader, 'SIGTERM')),
  'leader-sigkill': ofLeader('The leader gets SIGKILL', (c) => signal(c.leader, 'SIGKILL')),
  'leader-power': ofLeader("The leader's host is powered off", (c) => powerOff(c, c.leader)),
  'leader-paused': ofLeader('The leader is paused', (c) => signal(c.leader, 'SIGSTOP')),
  'leader-starved': ofLeader('The leader gets 20 ms of CPU a second', (c) => starve(c.leader, 20)),
  'leader-disk': ofLeader("The leader's disk hangs", (c, d) => freeze(d, c.leader.data), { disks: 'data' }),
  'leader-slow-disk': ofLeader("The leader's disk takes 1 s", (c, d) => freeze(d, c.leader.data, 1), { disks: 'data' }),
  'leader-log-disk': ofLeader("The disk under the leader's `log_file` hangs", (c, d) => hangLog(d, c.leader), {
    disks: 'logs',
  }),
  'leader-large-packets': ofLeader("The leader's large packets vanish", (c) =>
    c.network.drop(`ip saddr ${c.leader.address} meta length > 1200`),
  ),
  'leader-deaf': ofLeader('The leader can send, but receives nothing', (c) =>
    c.network.drop(`ip daddr ${c.leader.address}`),
  ),
  'leader-mute': ofLeader('The leader can receive, but sends nothing', (c) =>
    c.network.drop(`ip saddr ${c.leader.address}`),
  ),
  'leader-lock': ofLeader(
    'The leader and a lock holder are cut off together',
    (c) => c.network.isolate(c.leader, c.client),
    { extra: 'client' },
  ),
  firewall: ofLeader('A firewall forgets the connections of the two remaining servers', (c) => {
    c.network.silence(c.leader, [c.follower])
    signal(c.otherFollower, 'SIGKILL')
  }),
  'follower-power': ofOther("A follower's host is powered off", (c) => powerOff(c, c.follower)),
  'follower-paused': ofOther('A follower is paused', (c) => signal(c.follower, 'SIGSTOP')),
  'follower-disk': ofOther("A follower's disk hangs", (c, d) => freeze(d, c.follower.data), { disks: 'data' }),
  'follower-cut': ofOther('A follower is cut off from the leader, not from clients', (c) =>
    c.network.cut([c.follower], [c.leader]),
  ),
  'client-silent': ofOther("A client agent's connections go silent", (c) => c.network.silence(c.client, c.servers)),
  'client-disk': ofOther("A client agent's data disk hangs", (c, d) => freeze(d, c.client.data), {
    disks: 'data',
    probe: probeHeartbeats,
  }),
  'client-log-disk': ofOther("The disk under a client agent's `log_file` hangs", (c, d) => hangLog(d, c.client), {
    disks: 'logs',
  }),
  'wan-silent': ofOther(
    'The connections to another datacenter go silent',
    (c) => c.network.silence(c.extra!, c.servers),
    { extra: 'datacenter', probe: probeRemoteWrites },
  ),
  'harmless-loss': ofOther('20 % of all packets are lost', (c) => c.network.drop('numgen random mod 100 < 20'), {
    harmless: true,
  }),
  'harmless-latency': ofOther('All packets take 150 ms', (c) => c.network.delay(150, c.folder), { harmless: true }),
  'harmless-pause': ofLeader('The leader is paused for 2 s', (c) => pause(c.leader, 2000), { harmless: true }),
  'harmless-disks': ofOther(
    "All servers' disks take 1 s",
    (c, d) => Promise.all(c.servers.map(({ data }) => freeze(d, data, 1))),
    { disks: 'data', harmless: true },
  ),
}
