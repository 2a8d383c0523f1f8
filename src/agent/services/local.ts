/**
 * Drives this node's own services and checks: brings registrations from the doors to the core, its calls to the
 * servers, and its files to the data directory.
 */
import type { Ends } from '../../base/ends.ts'
import { messageOf } from '../../base/message-of.ts'
import {
  centralQuestion,
  isCentral,
  type LocalCall,
  type LocalEffect,
  type LocalInput,
  type LocalServiceRegistration,
  makeLocal,
} from '../../core/local/local.ts'
import { drive } from '../../host/drive.ts'
import type { Disk, Host } from '../../host/host.ts'
import { ConsulError, isAclError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { Self } from '../../serve/backend.ts'
import { accessorOf, type FindRights } from '../acl/rights.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { nodeHealth } from './alias.ts'
import { followCentral } from './central.ts'
import { localDefinitions } from './definitions.ts'
import { localFiles } from './files.ts'

export interface RunningLocal {
  self: Pick<
    Self,
    | 'services'
    | 'checks'
    | 'registerService'
    | 'deregisterService'
    | 'registerCheck'
    | 'deregisterCheck'
    | 'updateCheck'
    | 'sidecarPorts'
    | 'maintain'
    | 'nextChange'
  >
  /**
   * Takes up what the configuration says now of services, checks and this node's meta.
   * @throws Error for what it refuses; nothing has changed then
   */
  reload(config: RuntimeConfig): Promise<void>
  /** Begins to bring what is registered here to the catalog. */
  start(): void
  /** Of this node, as it reaches the catalog. */
  meta(): Record<string, string>
  counts(): { services: number; checks: number; ttls: number }
  leaderChanged(): void
  /** Members of the LAN now: with more of them, each compares itself with the catalog less often. */
  clusterChanged(nodes: number): void
  /** From now on nothing is brought to the catalog: the leader takes this node out of it, and nobody must put it back. */
  leaving(): void
  /** Resolves when all that was registered is on disk. */
  flush(): Promise<void>
}

export interface LocalParts {
  config: RuntimeConfig
  /** Of Consul, for the catalog. */
  version: string
  nodeId: string
  host: Host
  disk: Disk
  dispatch: Caller
  members(): number
  /** The agent's own. */
  tokens: AgentTokens
  /** What tokens may do. */
  rights: FindRights
  /** Aborted when nobody may wait for a change any more. */
  stopping: AbortSignal
  ends: Ends
}

type Request = LocalInput extends infer Input
  ? Input extends { ticket: number }
    ? Omit<Input, 'ticket'>
    : never
  : never

export async function runLocal(parts: LocalParts): Promise<RunningLocal> {
  const { config, nodeId, host, disk, dispatch, tokens, stopping, ends } = parts
  const core = makeLocal({
    nodeId,
    nodeName: config.nodeName,
    datacenter: config.datacenter,
    version: parts.version,
    address: config.advertiseAddr,
    taggedAddresses: config.taggedAddresses,
    meta: config.nodeMeta,
    syncInterval: config.syncInterval,
    checkUpdateInterval: config.checkUpdateInterval,
    discardCheckOutput: config.discardCheckOutput,
    checkOutputMaxSize: config.checkOutputMaxSize,
    centralConfig: config.centralConfig,
    durable: config.dataDir !== '',
    tokens: {
      agent: tokens.forAgent,
      user: () => tokens.get('default'),
      configured: () => tokens.get('config_file_service_registration'),
    },
    random: host.random,
  })
  const waiting = new Map<number, { done(): void; refused(error: Error): void }>()
  const attempts = new Map<number, AbortController>()
  const central = followCentral({
    host,
    caller: dispatch,
    tell: (id, defaults) => driven.tell({ kind: 'central-defaults', id, defaults }),
  })
  const questions = new Map<number, AbortController>()
  let nextTicket = 1
  const files = localFiles(disk, host.log)
  const driven = drive<LocalInput, LocalEffect>(core, host, perform)

  const watching = new Set<() => void>()
  let told = true

  /** Those who watch are told once a turn, however much changes in it. */
  function tellWatching(): void {
    if (watching.size === 0 || !told) return
    told = false
    host.soon(() => {
      told = true
      for (const run of [...watching]) run()
    })
  }

  function perform(effect: LocalEffect): void {
    if (effect.kind !== 'log') tellWatching()
    switch (effect.kind) {
      case 'call':
        call(effect)
        return
      case 'persist':
        files.save(effect.folder, effect.id, effect.value, effect.ticket)
        return
      case 'forget':
        files.forget(effect.folder, effect.id, effect.ticket)
        return
      case 'probe': {
        const { attempt } = effect
        const gone = begin(attempts, attempt)
        host.probe(effect.probe, gone).then((result) => {
          if (attempts.delete(attempt)) driven.tell({ kind: 'probed', attempt, result })
        })
        return
      }
      case 'follow-defaults':
        central.follow(effect.id, effect.question)
        return
      case 'unfollow-defaults':
        central.unfollow(effect.id)
        return
      case 'abandon':
        abandon(attempts, effect.attempt)
        return
      case 'ask-alias': {
        const { question } = effect
        nodeHealth(dispatch, effect, begin(questions, question)).then(
          (health) => questions.delete(question) && driven.tell({ kind: 'alias-answer', question, health }),
          (error: unknown) => {
            if (!questions.delete(question)) return
            driven.tell({ kind: 'alias-failed', question, message: messageOf(error) })
          },
        )
        return
      }
      case 'abandon-alias':
        abandon(questions, effect.question)
        return
      case 'done': {
        const { ticket } = effect
        files.written(ticket).then(
          () => {
            driven.tell({ kind: 'written', ticket, ok: true })
            settle(ticket)?.done()
          },
          async (error: unknown) => {
            // The caller gets the error once the registration is undone, on disk too.
            driven.tellNow({ kind: 'written', ticket, ok: false })
            await files.written()
            settle(ticket)?.refused(new ConsulError('refused', messageOf(error), { cause: error }))
          },
        )
        return
      }
      case 'refused':
        settle(effect.ticket)?.refused(new ConsulError('refused', effect.message))
        return
      case 'log':
        ;(effect.part === '' ? host.log : host.log.named(effect.part))[effect.level](effect.message, effect.fields)
        return
    }
  }

  function call({ id, method, args }: LocalCall): void {
    dispatch.call(method, args).then(
      (reply) => driven.tell({ kind: 'reply', id, reply }),
      async (error: unknown) => {
        const code = error instanceof ConsulError ? error.code : 'refused'
        if (isAclError(code)) host.metrics.counter(`acl.blocked.${whatOf(method, args)}`).add(1)
        const accessor = code === 'permission-denied' ? await accessorOf(parts.rights, args.Token ?? '') : ''
        driven.tell({ kind: 'failed', id, code, message: messageOf(error), accessor })
      },
    )
  }

  function settle(ticket: number) {
    const waiter = waiting.get(ticket)
    waiting.delete(ticket)
    return waiter
  }

  function ask(request: Request): Promise<void> {
    return new Promise((done, refused) => {
      const ticket = nextTicket++
      waiting.set(ticket, { done, refused })
      driven.tell({ ...request, ticket } as LocalInput)
    })
  }

  async function withDefaults(registration: LocalServiceRegistration): Promise<LocalServiceRegistration> {
    const { service, token } = registration
    if (!config.centralConfig || !isCentral(service)) return registration
    const question = centralQuestion(service, token, config.datacenter)
    return { ...registration, defaults: await central.ask(service.ID || service.Service, question) }
  }

  const load = async (wanted: RuntimeConfig) => {
    const others = core.services().map(({ service }) => service)
    return ask({ kind: 'load', definitions: localDefinitions(wanted, others) })
  }

  stopping.addEventListener('abort', () => {
    for (const finish of [...watching]) finish()
  })
  ends.defer(() => {
    driven.tellNow({ kind: 'stop' })
    driven.stop()
    central.stop()
    for (const id of [...attempts.keys()]) abandon(attempts, id)
    for (const id of [...questions.keys()]) abandon(questions, id)
  })
  tokens.onChange((kind) => {
    if (kind === 'agent' || kind === 'default' || kind === 'config_file_service_registration') {
      driven.tell({ kind: 'tokens-changed' })
    }
  })
  const restored = await files.read()
  const loaded = load(config)
  driven.tell({ kind: 'restore', date: host.date(), files: restored })
  driven.tell({ kind: 'cluster-size', nodes: parts.members() })
  await loaded

  return {
    self: {
      services: () => core.services(),
      checks: () => core.checks(),
      async registerService(given, givenSidecar, authorize) {
        const registration = await withDefaults(given)
        const sidecar = givenSidecar && (await withDefaults(givenSidecar))
        authorize?.()
        await ask({ kind: 'register-service', registration, sidecar })
      },
      deregisterService: (id) => ask({ kind: 'deregister-service', id }),
      registerCheck: (registration) => ask({ kind: 'register-check', registration }),
      deregisterCheck: (id) => ask({ kind: 'deregister-check', id }),
      sidecarPorts: config.sidecarPorts,
      maintain: (wish) => ask({ kind: 'maintain', ...wish }),
      updateCheck: (id, status, output) => ask({ kind: 'update-check', id, status, output, date: host.date() }),
      nextChange: (timeoutMs, gone) =>
        new Promise((resolve) => {
          const finish = (changed: boolean) => {
            cancel()
            watching.delete(woken)
            gone.removeEventListener('abort', over)
            resolve(changed && !stopping.aborted)
          }
          const woken = () => finish(true)
          const over = () => finish(false)
          const cancel = host.wake(host.now() + timeoutMs, over)
          watching.add(woken)
          gone.addEventListener('abort', over)
          if (gone.aborted || stopping.aborted) over()
        }),
    },
    async reload(fresh) {
      try {
        await load(fresh)
      } catch (error) {
        const message = messageOf(error)
        const what = message.startsWith('Failed to register check') ? 'checks' : 'services'
        throw new ConsulError('refused', `Failed reloading ${what}: ${message}`)
      }
    },
    start() {
      driven.tellNow({ kind: 'start' })
      central.start()
    },
    meta: core.meta,
    counts: () => ({ services: core.services().length, checks: core.checks().length, ttls: core.ttls() }),
    clusterChanged: (nodes) => driven.tell({ kind: 'cluster-size', nodes }),
    leaderChanged() {
      driven.tell({ kind: 'leader-changed' })
      central.again()
    },
    leaving: () => driven.tellNow({ kind: 'stop' }),
    flush: () => files.written(),
  }
}

/** What a call tells the catalog, as Consul's figures name it. */
function whatOf(method: LocalCall['method'], args: object): string {
  const has = (name: string) => Boolean((args as Record<string, unknown>)[name])
  if (method === 'Catalog.Deregister') return `${has('ServiceID') ? 'service' : 'check'}.deregistration`
  if (has('Service')) return 'service.registration'
  return `${has('Check') || has('Checks') ? 'check' : 'node'}.registration`
}

function begin(underWay: Map<number, AbortController>, id: number): AbortSignal {
  const controller = new AbortController()
  underWay.set(id, controller)
  return controller.signal
}

function abandon(underWay: Map<number, AbortController>, id: number): void {
  const controller = underWay.get(id)
  underWay.delete(id)
  controller?.abort()
}
