/** Runs a rehearsal: loads a snapshot into a frozen server in this process, and compares it with the running Consul. */
import { createReadStream } from 'node:fs'
import { PROCONSUL_VERSION } from '../../agent/config/version.ts'
import { type ServedSnapshot, serveSnapshot } from '../../agent/frozen/open.ts'
import { ApiError } from '../../api/transport/client.ts'
import { seededRandom } from '../../base/random.ts'
import { textOfChunks } from '../../base/text/file-text.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { showBytes } from '../../cli/kv/display.ts'
import { counting } from '../../cli/progress.ts'
import { openSnapshotFile } from '../../cli/snapshot-file.ts'
import type { ConnectOptions } from '../../client/options.ts'
import type { Address } from '../../host/host.ts'
import { processMemory } from '../../host/process/memory.ts'
import { ANONYMOUS_SECRET, ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { checkConfiguration } from '../migrate/configuration.ts'
import { checkDatacenter } from '../migrate/datacenter.ts'
import { Judge, readerOf } from './judge.ts'
import { LiveConsul, NEEDS_MANAGEMENT } from './live.ts'
import { type LoggedReads, readLog } from './log.ts'
import { fieldOf, listOf, textOf } from './mismatches.ts'
import type { Zone } from './names.ts'
import { AUTHORIZE } from './permissions.ts'
import { Plan } from './plan.ts'
import type { Side } from './question.ts'
import { type AgentSettings, agentSettings } from './settings.ts'
import { answerOf, type Endpoints, makeSide } from './side.ts'
import { Tally } from './tally.ts'
import type { Results } from './verdict.ts'

export interface RehearsalOptions {
  connection: ConnectOptions
  /** A backup; without it, Consul takes a snapshot. */
  snapshotFile?: string
  keyFile?: string
  logFile?: string
  configPaths: string[]
  dns?: Address
  rate: number
  sample: number
  /** Gets a function that describes the current step. */
  onStep(describe: () => string): void
}

const COLLECTION_MS_MAX = 30_000
const SNAPSHOT_MS_MAX = 3_600_000
const ACL_WRITE = JSON.stringify([{ Resource: 'acl', Access: 'write' }])

export async function rehearse(options: RehearsalOptions): Promise<Results> {
  const { onStep, sample, logFile } = options
  const live = new LiveConsul(options.connection, options.rate)
  const { throttle } = live
  const self = await live.client.agent.self()
  const settings = agentSettings(self)
  const { datacenter, domains, dnsPort, isAtLeast, version, recordLimit } = settings
  if (version === '' || domains.length === 0) throw new Error('the address is not that of a Consul agent')
  throttle.respect(self)
  if (settings.hasAcls) await requireAclWrite(live)
  const dnsToken = settings.hasAcls ? await dnsTokenOf(live, settings) : undefined
  const zone = { datacenter, domains, recordLimit, isCached: settings.cachesDns, accessor: dnsToken?.accessor }
  const logged = logFile ? await loggedReads(logFile, zone) : undefined
  const served = await load(live, options, settings.file(dnsToken?.secret ?? ''))
  try {
    const { index } = served
    const liveBytes = await measureLiveBytes()
    const dns = options.dns ?? (dnsPort > 0 ? { host: live.host, port: dnsPort } : undefined)
    const [ours, theirs] = [makeSide(endpointsOf(served), settings), makeSide(live.endpoints(dns), settings)]
    if (options.snapshotFile) await requireSameCluster(ours, theirs, datacenter)

    onStep(() => 'Checking the features in use')
    const features = [
      ...(await checkDatacenter(live.client)),
      ...options.configPaths.flatMap((path) => checkConfiguration(path)),
    ]

    onStep(() => 'Choosing the questions')
    const plan = new Plan({
      dnsObstacle: dnsToken && (await dnsObstacle(dnsToken, served)),
      read: readerOf(ours),
      zone,
      sample,
      random: seededRandom(index),
      isAtLeast,
      now: Date.now(),
    })
    await plan.addState()
    if (logged) plan.addLog(logged)

    const tally = new Tally()
    const context = { ...plan.context, isEarlierVersion: !isAtLeast(1, 16) }
    const judge = new Judge({ ours, theirs, index, context, throttle })
    const total = plan.batches.reduce((sum, { questions }) => sum + questions.length, 0)
    onStep(() => `Comparing answers: ${tally.asked} of ${total}, at up to ${Number(throttle.rate.toFixed(1))} a second`)
    for (const batch of plan.batches) await tally.run(batch, judge)
    const versions = { Consul: version, Proconsul: PROCONSUL_VERSION }
    return { tally, features, index, liveBytes, versions, agent: settings }
  } finally {
    await served.close()
  }
}

/** Without it, Consul takes no snapshot and hides the secrets of tokens. */
async function requireAclWrite({ caller }: LiveConsul): Promise<void> {
  const { status, value } = answerOf(await caller.send('POST', AUTHORIZE, {}, {}, ACL_WRITE))
  if (status !== 200) throw new ApiError(status, '')
  if (fieldOf(listOf(value)[0], 'Allow') !== true) throw new Error(NEEDS_MANAGEMENT)
}

interface DnsToken {
  accessor: string
  secret: string
  isRejected: boolean
}

/** Consul answers DNS with the token that it uses for a request without one. Proconsul may have a DNS token, and tells. */
async function dnsTokenOf({ caller, client }: LiveConsul, { product }: AgentSettings): Promise<DnsToken> {
  if (product === 'Proconsul') {
    const explanation = await client.agent.explainDns('consul.service', { relative: true }).catch(() => undefined)
    const { Token, AccessorID: accessor } = explanation?.Agent ?? {}
    if (Token === 'dns' && accessor)
      return { accessor, secret: (await client.acl.tokens.read(accessor)).SecretID, isRejected: false }
  }
  const { value } = answerOf(await caller.send('GET', '/v1/acl/token/self', { token: '' }))
  return {
    accessor: textOf(value, 'AccessorID') || ANONYMOUS_TOKEN_ID,
    secret: textOf(value, 'SecretID') || ANONYMOUS_SECRET,
    // The read above also fails if the agent has no default token.
    isRejected: (await caller.send('POST', AUTHORIZE, { token: '' }, {}, ACL_WRITE)).status === 403,
  }
}

/** DNS answers can be compared only if both sides know the token. */
async function dnsObstacle({ secret, isRejected }: DnsToken, served: ServedSnapshot): Promise<string | undefined> {
  if (isRejected) return "Consul rejects the agent's default token, which DNS uses"
  const { status } = await served.request('POST', AUTHORIZE, secret, ACL_WRITE)
  return status === 403 ? 'the token that DNS uses is newer than the snapshot, or not replicated' : undefined
}

async function loggedReads(file: string, zone: Zone): Promise<LoggedReads> {
  const logged = await readLog(textOfChunks(createReadStream(file)), zone)
  if (logged.questions.length + logged.refused.size > 0) return logged
  throw new Error(`${file} shows no reads: record some with "consul monitor -log-level=debug", and save them as UTF-8`)
}

async function load(
  live: LiveConsul,
  options: RehearsalOptions,
  settings: Record<string, unknown>,
): Promise<ServedSnapshot> {
  let loadedBytes = 0
  options.onStep(() => `Loading the snapshot: ${showBytes(loadedBytes)}`)
  const archive = options.snapshotFile
    ? await openSnapshotFile(options.snapshotFile, options.keyFile)
    : (await live.client.snapshot.save({ signal: AbortSignal.timeout(SNAPSHOT_MS_MAX) })).archive
  const counted = counting(archive, (total) => {
    loadedBytes = total
  })
  return serveSnapshot(counted, { name: 'the rehearsal', settings })
}

function endpointsOf(served: ServedSnapshot): Endpoints {
  return {
    async http(url, post) {
      const { status, headers, body } = await served.request(
        post ? 'POST' : 'GET',
        url,
        post?.token ?? served.token,
        post?.body,
      )
      return { status, body, header: (name) => headers.get(name) }
    },
    dns: (query) => served.queryDns(query, 'tcp'),
  }
}

/** The indexes of another cluster prove nothing. */
async function requireSameCluster(ours: Side, theirs: Side, datacenter: string): Promise<void> {
  const trustDomain = async (side: Side) => textOf(await readerOf(side)('/v1/connect/ca/roots'), 'TrustDomain')
  const [own, other] = [await trustDomain(ours), await trustDomain(theirs).catch(() => '')]
  const [server] = listOf(await readerOf(ours)('/v1/catalog/service/consul'))
  if ((own && other && own !== other) || (textOf(server, 'Datacenter') || datacenter) !== datacenter)
    throw new Error('the snapshot is of another cluster or datacenter than the agent')
}

/** What a server's memory limit counts: the heap and the buffers after a full collection. */
function measureLiveBytes(): Promise<number> {
  return new Promise((resolve) => {
    const timer = setTimeout(finish, COLLECTION_MS_MAX)
    const unsubscribe = processMemory.onCollected(finish)
    processMemory.collect()
    function finish(): void {
      clearTimeout(timer)
      unsubscribe()
      const { heapBytes, bufferBytes } = processMemory.usage()
      resolve(heapBytes + bufferBytes)
    }
  })
}
