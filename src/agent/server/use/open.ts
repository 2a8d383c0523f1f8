/** Connects the record of use to a server (docs/internals/use.md). */
import { type Disposables, stop } from '../../../base/disposables.ts'
import type { Millis } from '../../../base/text/units.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import { serverInfo } from '../../../core/gossip/servers.ts'
import { isSilent } from '../../../core/use/coverage.ts'
import { INTERVAL_MIN_MS } from '../../../core/use/intervals.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import { everyAligned, settledWithin } from '../../../host/sleep.ts'
import { PAGE_ROWS_MAX, type UseMethods, type UsePage } from '../../../model/cluster/use.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Handlers } from '../../dispatch/routing.ts'
import type { ServerAcls } from '../../dispatch/server-acls.ts'
import type { Forwarding } from '../../dispatch/servers/forwarding.ts'
import type { UseRecorder } from '../../dispatch/use/recorder.ts'
import type { UseDestination } from '../../dispatch/use/reporter.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { RaftState } from '../../raft/open.ts'
import { UseKeeper } from './keeper.ts'
import { followMembers, reports } from './members.ts'
import { UsePeers } from './peers.ts'

const LAST_PUSH_WAIT_MS: Millis = 500

export interface UseDeps {
  config: RuntimeConfig
  host: Host
  disk: Disk
  uses: UseRecorder
  disposables: Disposables
}

interface RecordingServer {
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pools
  forwarding: Pick<Forwarding, 'calls' | 'router'>
  acls: ServerAcls
  dispatch: Pick<Caller, 'call'>
}

export interface ServerUse {
  handlers: Pick<Handlers, keyof UseMethods>
  /** For the server's own reports. */
  destination: UseDestination
  /** Call when a snapshot has replaced the state. */
  noteRestore(): void
  /** Call before an orderly stop: this server may never return. @returns undefined if it is the only one */
  pushLast(): Promise<unknown> | undefined
}

export function openUseRecord({ config, host, disk, uses, disposables }: UseDeps, server: RecordingServer): ServerUse {
  const { raft, pools, forwarding, acls, dispatch } = server
  const { store, replica } = raft
  const { datacenter, nodeName, acl } = config
  const { resolveToken, authorize } = acls
  const { roster } = pools.lan.serf
  const log = host.log.named('callers')
  const storesTokens = () => datacenter === config.primaryDatacenter || acl.tokenReplication
  const keeper = disposables.adopt(new UseKeeper({ config, host, disk, store, resolveToken, storesTokens, log }), stop)
  const { record } = keeper
  const Keeper = `${nodeName} ${host.date()}`
  const present = () => pools.lanMembers().filter(({ status }) => status !== 'left')
  const servers = () =>
    pools.lanServers().flatMap((each) => {
      const isPeer = each.name !== nodeName && each.status !== 'left' && reports(each)
      return (isPeer && serverInfo(each)) || []
    })
  const addPage = (page: UsePage) => keeper.addPage(page)
  const peers = new UsePeers({ host, log, datacenter, nodeName, pool: forwarding.calls, record, servers, addPage })

  const reviewMembers = followMembers({ host, pools, uses, record })
  disposables.defer(
    everyAligned(host, INTERVAL_MIN_MS, () => {
      reviewMembers()
      keeper.tick()
      void peers.push()
    }),
  )

  function whyBehind(): string | undefined {
    if (replica.role().leader === null) return 'it knows no leader'
    const isUnheard = (name: string) => isSilent(record.notes, name, roster.size, host.date())
    return servers().some(({ name, failed }) => !failed && isUnheard(name))
      ? 'another server has not reported'
      : undefined
  }

  /** Until then, the tokens of a report would be taken for deleted ones. */
  function requireState(): void {
    if (acl.enabled && !replica.isCaughtUp()) throw new ConsulError('no-leader')
  }

  const load = lazyModule(() => import('./questions.ts'))
  const questions = {
    config,
    host,
    store,
    keeper,
    authorize,
    storesTokens,
    whyBehind,
    call: dispatch.call,
    members: () => present().map((member) => ({ name: member.name, reports: reports(member) })),
    datacenters: () => forwarding.router.datacenters(),
  }
  return {
    destination: {
      earlyMs: 250,
      isAvailable: () => !acl.enabled || replica.isCaughtUp(),
      send: (report) => keeper.addReport(report).then(() => undefined),
    },
    noteRestore() {
      const now = Math.ceil(host.date())
      record.note({ kind: 'restored', name: '', firstAt: now, lastAt: now })
    },
    pushLast: () => (servers().length > 0 ? settledWithin(host, LAST_PUSH_WAIT_MS, peers.push()) : undefined),
    handlers: {
      'Callers.List': async (args) => (await load()).listCallers(questions, args),
      'Callers.NotSeen': async (args) => (await load()).listUnseen(questions, args),
      async 'Callers.Report'(report) {
        requirePermission(await authorize(report.Token), 'node', 'write', report.Node)
        if (roster.named(report.Node).length === 0)
          throw refused('only a member of this datacenter reports its callers')
        if (report.Uses.length > PAGE_ROWS_MAX) throw refused(`a report has at most ${PAGE_ROWS_MAX} rows`)
        requireState()
        await keeper.addReport(report)
        return { Keeper }
      },
      'Callers.Merge': (request) => peers.receive(request),
      'Callers.Confirm': ({ Secret }) => peers.isOwnSecret(Secret),
    },
  }
}
