/** `/v1/operator/backups`: the status of scheduled backups. Consul does not have it. */
import { backupStatus } from '../../../../core/backup/status.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { type BackupSource, parseBackupRecord } from '../../../../model/cluster/backup.ts'
import { type Exchange, jsonCompact, pushMeta } from '../../framework/exchange.ts'
import { consistencyOf, readOptions } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function backups(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = readOptions(exchange)
  const statusOf = (source: BackupSource, text: string) => {
    const record = parseBackupRecord(text)
    return record === undefined ? [] : [backupStatus(source, record, exchange.backend.date())]
  }
  return callRpc(exchange, 'Operator.Backups', args, (_, reply) => {
    const all = [...statusOf('servers', reply.Servers), ...statusOf('snapshot-agent', reply.SnapshotAgent)]
    const response = jsonCompact(exchange, JSON.stringify(all))
    pushMeta(response.headers, reply, consistencyOf(args))
    return response
  })
}
