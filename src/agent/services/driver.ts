/** Performs the effects of the local state core: its RPCs, probes, watches and files. */

import { containment, guarded } from '../../base/containment.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { messageOf } from '../../base/message-of.ts'
import type { LocalHandover } from '../../core/local/handover-format.ts'
import type { Local, LocalCall, LocalEffect, LocalInput } from '../../core/local/local.ts'
import { type Driven, drive } from '../../host/drive.ts'
import { guardedCore } from '../../host/guards.ts'
import type { Disk, Host } from '../../host/host.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { ConsulError, type ErrorCode, isAclError, kindFromText, kindOf, refused } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { Self } from '../../serve/backend.ts'
import { accessorOf, type ResolveToken } from '../acl/resolved-token.ts'
import type { Watch } from '../dispatch/live/watch.ts'
import type { UnsyncedTag } from '../network/gossip/unsynced-tag.ts'
import { ConnectionLost } from '../network/rpc/pool.ts'
import { watchAlias } from './alias.ts'
import { followCentral } from './central.ts'
import { localFiles } from './files.ts'
import type { UnsyncedFile } from './unsynced-file.ts'

export interface LocalDriverDeps {
  host: Host
  disk: Disk
  dispatch: Caller
  /** See `OwnName` in agent/network/gossip. */
  ownName: { readonly contested: Promise<void> | undefined }
  unsyncedTag: UnsyncedTag
  unsyncedFile: Pick<UnsyncedFile, 'update'>
  resolveToken: ResolveToken
  /** Aborted at shutdown, which ends all waits for changes. */
  stopping: AbortSignal
}

type Request = LocalInput extends infer Input
  ? Input extends { ticket: number }
    ? Omit<Input, 'ticket'>
    : never
  : never

export class LocalDriver {
  readonly driven: Driven<LocalInput>
  readonly central: ReturnType<typeof followCentral>
  readonly files: ReturnType<typeof localFiles>
  readonly #core: Local
  readonly #deps: LocalDriverDeps
  #resolvedAgentToken: string | undefined
  readonly #onException: (error: unknown) => void
  readonly #pending = new Map<number, { resolve(): void; reject(error: Error): void }>()
  readonly #probes = new Map<number, AbortController>()
  readonly #aliasWatches = new Map<number, Watch>()
  readonly #watchers = new Set<() => void>()
  #nextTicket = 1
  #notified = true
  #stopped = false

  constructor(core: Local, deps: LocalDriverDeps) {
    const { host, disk, dispatch, stopping } = deps
    this.#core = core
    this.#deps = deps
    this.central = followCentral({
      host,
      caller: dispatch,
      onDefaults: (id, defaults) => this.#sendAndNotify({ kind: 'central-defaults', id, defaults }),
      onDenied: (id) => this.#sendAndNotify({ kind: 'central-denied', id }),
    })
    this.files = localFiles(disk, host, host.log)
    const contain = containment(host, host.log)
    this.#onException = (error) => contain('check', error)
    const guardedLocal = guardedCore<LocalInput, LocalEffect>(core, (error, input) => {
      this.#onException(error)
      if ('ticket' in input) this.#settle(input.ticket, refused(messageOf(error)))
    })
    this.driven = drive(guardedLocal, host, guarded(this.#perform.bind(this), this.#onException))
    stopping.addEventListener('abort', () => {
      for (const finish of [...this.#watchers]) finish()
    })
  }

  submit(request: Request): Promise<void> {
    return new Promise((resolve, reject) => {
      const ticket = this.#nextTicket++
      this.#pending.set(ticket, { resolve, reject })
      this.driven.send({ ...request, ticket } as LocalInput)
    })
  }

  /** Resolves to true when a service or check may have changed, and to false at the timeout, an abort or shutdown. */
  nextChange(...[timeoutMs, signal]: Parameters<Self['nextChange']>): Promise<boolean> {
    const { host, stopping } = this.#deps
    return new Promise((resolve) => {
      const finish = (changed: boolean) => {
        cancel()
        this.#watchers.delete(woken)
        signal.removeEventListener('abort', over)
        resolve(changed && !stopping.aborted)
      }
      const woken = () => finish(true)
      const over = () => finish(false)
      const cancel = host.wake(host.now() + timeoutMs, over)
      this.#watchers.add(woken)
      signal.addEventListener('abort', over)
      if (signal.aborted || stopping.aborted) over()
    })
  }

  /** Retries what may have failed for lack of a server or a leader. */
  leaderChanged(): void {
    this.driven.send({ kind: 'leader-changed' })
    this.central.retryNow()
    for (const watch of this.#aliasWatches.values()) watch.readNow()
  }

  /** Stops first, since the next program would undo any result that was synced after its state was taken. */
  handOver(): LocalHandover {
    this.stop()
    return this.#core.handover(this.#deps.host.now())
  }

  stop(): void {
    this.driven.sendNow({ kind: 'stop' })
    this.driven.stop()
    this.#stopped = true
    this.central.stop()
    for (const attempt of [...this.#probes.keys()]) this.#abandonProbe(attempt)
    for (const watch of this.#aliasWatches.values()) watch.stop()
  }

  #perform(effect: LocalEffect): void {
    const { host, dispatch } = this.#deps
    if (effect.kind !== 'log') this.#notifyWatchers()
    switch (effect.kind) {
      case 'call':
        return this.#call(effect)
      case 'store':
        return this.files.store(effect.changes, effect.ticket)
      case 'probe':
        return void this.#probe(effect.attempt, effect.probe)
      case 'abandon':
        return this.#abandonProbe(effect.attempt)
      case 'follow-defaults':
        return this.central.follow(effect.id, effect.request)
      case 'unfollow-defaults':
        return this.central.unfollow(effect.id)
      case 'watch-alias':
        this.#aliasWatches.set(effect.request, watchAlias(host, dispatch, effect, this.driven.send))
        return
      case 'abandon-alias':
        this.#aliasWatches.get(effect.request)?.stop()
        this.#aliasWatches.delete(effect.request)
        return
      case 'retagged':
        return
      case 'announce':
        return this.#deps.unsyncedTag.announce(effect.text)
      case 'record':
        return void this.#deps.unsyncedFile.update(effect.changes)
      case 'done':
        return void this.#finishWhenWritten(effect.ticket)
      case 'answer':
        return void this.#answer(effect)
      case 'refused':
        this.files
          .written(effect.ticket)
          .catch(ignoreError('the request has been refused anyway, and the writer logs a failed write'))
        return this.#settle(effect.ticket, refused(effect.message, kindFromText(effect.message)))
      case 'log':
        return (effect.part === '' ? host.log : host.log.named(effect.part))[effect.level](
          effect.message,
          effect.fields,
        )
    }
  }

  #call({ id, method, args }: LocalCall): void {
    const { host, dispatch, ownName, resolveToken } = this.#deps
    const send = () => dispatch.call(method, args)
    const sent = ownName.contested?.then(send) ?? send()
    sent.then(
      (reply) => {
        if (method === 'Catalog.NodeServiceList') void this.#resolveAgentToken(args.Token ?? '')
        this.#sendAndNotify({ kind: 'reply', id, reply })
      },
      async (error: unknown) => {
        const code = codeOf(error)
        if (isAclError(code)) host.metrics.counter(`acl.blocked.${operationName(method, args)}`).add(1)
        const accessor = code === 'permission-denied' ? await accessorOf(resolveToken, args.Token ?? '') : ''
        this.driven.send({ kind: 'failed', id, code, errorKind: kindOf(error), message: messageOf(error), accessor })
      },
    )
  }

  /** Once for each token, when the servers have just responded. */
  async #resolveAgentToken(secret: string): Promise<void> {
    if (!isAuthenticated(secret) || secret === this.#resolvedAgentToken) return
    this.#resolvedAgentToken = secret
    try {
      const { authorizer } = await this.#deps.resolveToken(secret)
      const readsAllServices = authorizer.allowed('service', 'read-all', '')
      if (secret === this.#resolvedAgentToken) this.driven.send({ kind: 'agent-token-resolved', readsAllServices })
    } catch {
      // The next full sync tries again.
      this.#resolvedAgentToken = undefined
    }
  }

  async #probe(attempt: number, probe: Probe): Promise<void> {
    const controller = new AbortController()
    this.#probes.set(attempt, controller)
    let result: ProbeResult
    try {
      result = await this.#deps.host.probe(probe, controller.signal)
    } catch (error) {
      this.#onException(error)
      result = { status: 'critical', output: messageOf(error) }
    }
    if (this.#probes.delete(attempt)) this.driven.send({ kind: 'probed', attempt, result })
  }

  #abandonProbe(attempt: number): void {
    const controller = this.#probes.get(attempt)
    this.#probes.delete(attempt)
    controller?.abort()
  }

  async #finishWhenWritten(ticket: number): Promise<void> {
    try {
      await this.files.written(ticket)
    } catch (error) {
      // Fail the request only after the registration is rolled back, including on disk.
      this.driven.sendNow({ kind: 'written', ticket, ok: false })
      await this.files.written()
      return this.#settle(ticket, new ConsulError('refused', messageOf(error), { cause: error }))
    }
    this.driven.send({ kind: 'written', ticket, ok: true })
    if (this.#stopped) this.#settle(ticket)
  }

  async #answer({ ticket, refusal }: LocalEffect & { kind: 'answer' }): Promise<void> {
    if (refusal === undefined) return this.#settle(ticket)
    await this.files.written()
    this.#settle(ticket, new ConsulError(refusal.code, refusal.message))
  }

  #settle(ticket: number, error?: Error): void {
    const waiter = this.#pending.get(ticket)
    this.#pending.delete(ticket)
    if (error === undefined) waiter?.resolve()
    else waiter?.reject(error)
  }

  /** For inputs that can change a service without causing an effect. */
  #sendAndNotify(input: LocalInput): void {
    this.driven.send(input)
    this.#notifyWatchers()
  }

  /** Notifies watchers at most once per event loop tick. */
  #notifyWatchers(): void {
    if (this.#watchers.size === 0 || !this.#notified) return
    this.#notified = false
    this.#deps.host.soon(() => {
      this.#notified = true
      for (const run of [...this.#watchers]) guarded(run, this.#onException)()
    })
  }
}

/** A lost connection has the code `refused` too, but is no verdict of the servers. */
function codeOf(error: unknown): ErrorCode {
  if (!(error instanceof ConsulError)) return 'refused'
  return error.code === 'refused' && error.cause instanceof ConnectionLost ? 'unavailable' : error.code
}

/** The operation's name in Consul's `acl.blocked.*` metrics. */
function operationName(method: LocalCall['method'], args: object): string {
  const has = (name: string) => Boolean((args as Record<string, unknown>)[name])
  if (method === 'Catalog.Deregister') return `${has('ServiceID') ? 'service' : 'check'}.deregistration`
  if (method === 'Catalog.UpdateCheck') return 'check.registration'
  if (has('Service')) return 'service.registration'
  return `${has('Check') || has('Checks') ? 'check' : 'node'}.registration`
}
