/** Runs a stream's imports (core/peering/import.ts) in time slices, and proposes their commands. */
import { Imports, type Reply } from '../../../core/peering/import.ts'
import type { ReaderStore } from '../../../core/store/guarded-store.ts'
import type { Host } from '../../../host/host.ts'
import { isPemCertificates } from '../../../host/x509/pem-certificates.ts'
import type { PeerResource } from '../../../model/peering/peer-stream.ts'
import type { Peering } from '../../../model/peering/peering.ts'
import type { Replica } from '../../raft/replica.ts'

export interface ImporterDeps {
  host: Pick<Host, 'now' | 'soon' | 'scheduler'>
  store: ReaderStore
  replica: Pick<Replica, 'propose' | 'barrier'>
  peering: Peering
  /** Whether all servers store named ports. Without them, an instance keeps its default port. */
  keepsPorts?: () => boolean
  /** Whether a server runs Consul or an earlier release. */
  isMixed?: () => boolean
  /** The limit for all of the peer's imports. */
  bytesMax?: number
}

export interface ImporterEvents {
  /** `isFull` was true, and no longer is. */
  drained(): void
  /** The imports can no longer follow this stream, which must end: a new stream sends everything again. */
  failed(error: Error): void
}

export interface Importer {
  /**
   * @param bytes the size of its message
   * @param reply called once the resource is stored or rejected; never synchronously, and not after `close`
   */
  accept(resource: PeerResource, bytes: number, reply: Reply): void
  /** Whether the stream should stop reading. This waits for Raft, never for the peer. */
  isFull(): boolean
  /** The names in the last list. */
  imported(): readonly string[]
  close(): void
}

/** The peering's previous importer must be closed. */
export function openImporter(deps: ImporterDeps, events: ImporterEvents): Importer {
  const { host, store, replica, peering, keepsPorts = () => false, isMixed = () => false, bytesMax } = deps
  const imports = new Imports(store, { peering, keepsPorts, isMixed, bytesMax, isCertificate: isPemCertificates })
  const { scheduler } = host
  let state: 'starting' | 'running' | 'closed' = 'starting'
  let isScheduled = false
  let wasFull = false
  let isAbandoned = false

  const cancels = [
    store.onReplace(() => fail(new Error('the state was restored from a snapshot'))),
    store.onChange(['ca-roots', 'peering-trust-bundles'], () => {
      imports.retryBundle()
      schedule()
    }),
  ]
  // The store does not show yet what the previous stream, or the cleanup of an ended peering, has proposed.
  replica.barrier().then(() => {
    if (state === 'starting') state = 'running'
    schedule()
  }, fail)

  function schedule(): void {
    if (isScheduled || state !== 'running') return
    isScheduled = true
    scheduler.defer('peering', () => {
      isScheduled = false
      try {
        run()
      } catch (error) {
        fail(error)
      }
    })
  }

  function run(): void {
    for (let hasWork = true; hasWork && state === 'running';) {
      if (!scheduler.hasTime()) {
        schedule()
        break
      }
      hasWork = imports.step()
      perform()
    }
    if (!wasFull || imports.isFull || state !== 'running') return
    wasFull = false
    events.drained()
  }

  function perform(): void {
    for (const effect of imports.take()) {
      if (state !== 'running') return
      if (effect.kind === 'reply') effect.reply(effect.error)
      else {
        replica.propose(effect.proposal.command).then(({ result }) => {
          effect.applied(result)
          schedule()
        }, fail)
      }
    }
  }

  function fail(error: unknown): void {
    if (state === 'closed') return
    release()
    host.soon(() => {
      if (!isAbandoned) events.failed(error instanceof Error ? error : new Error(String(error)))
    })
  }

  function release(): void {
    state = 'closed'
    for (const cancel of cancels) cancel()
    imports.close()
  }

  return {
    accept(resource, bytes, reply) {
      if (state === 'closed') return
      imports.accept(resource, bytes, reply)
      wasFull ||= imports.isFull
      schedule()
    },
    isFull: () => wasFull,
    imported: () => imports.imported,
    close() {
      isAbandoned = true
      release()
    },
  }
}
