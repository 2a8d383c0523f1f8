/** Opens the configured audit log sinks. */
import { close, type Disposables } from '../../base/disposables.ts'
import { uuid } from '../../base/random.ts'
import type { EventFile, Host } from '../../host/host.ts'
import type { Backend } from '../../serve/backend.ts'
import { type Auditor, makeAuditor } from '../../serve/http/framework/audit.ts'
import type { AuditSink } from '../config/blocks/audit.ts'
import type { OnReload } from '../config/reload.ts'
import { tokenOfAuthorizer } from './resolved-token.ts'

export interface AuditDeps {
  sinks: readonly AuditSink[]
  host: Host
  backend: Backend
  disposables: Disposables
  onReload: OnReload
}

/** @returns undefined if there are no sinks. Rejects if a file cannot be opened. */
export async function openAudit(deps: AuditDeps): Promise<Auditor | undefined> {
  const { sinks, host, backend, disposables, onReload } = deps
  const files: EventFile[] = []
  for (const sink of sinks) {
    const file = await openSink(sink, host)
    if (file !== undefined) files.push(disposables.adopt(file, close))
  }
  if (files.length === 0) return undefined
  // Reopen the files on reload, for external log rotation.
  onReload(async () => void (await Promise.all(files.map((file) => file.reopen()))))
  return makeAuditor({
    backend,
    bearerOf: tokenOfAuthorizer,
    nextId: makeIds(host),
    write(event) {
      for (const file of files) file.write(event)
    },
  })
}

async function openSink({ name, ...options }: AuditSink, host: Host): Promise<EventFile | undefined> {
  const log = host.log.named('audit')
  const { path } = options
  const file = host.eventFile?.({
    ...options,
    clock: host.date,
    failed: (error) => log.error('Audit events are being lost', { sink: name, path, error }),
    recovered: (lost) => log.warn('Audit events are written again', { sink: name, path, lost }),
  })
  return file?.catch((error: Error) => {
    throw new Error(`Failed to open the audit log ${JSON.stringify(name)}: ${error.message}`, { cause: error })
  })
}

const COUNTED_DIGITS = 12

/** Generates unique IDs cheaply: a random UUID prefix and a counter. */
function makeIds({ random }: Pick<Host, 'random'>): () => string {
  const start = uuid(random).slice(0, -COUNTED_DIGITS)
  let count = 0
  return () => start + (++count).toString(16).padStart(COUNTED_DIGITS, '0')
}
