/** The rows of what is declared for all datacenters. `npm run bench -- sites` times their effect in a second one. */
import { consul, del, get, own, put, read, row } from '../row.ts'

const setFailover = put('/v1/failover/{service}', { Nearest: true })
const deleteFailover = del('/v1/failover/{service}')
const declared = { before: [setFailover], after: [deleteFailover] }

const setPrefix = put('/v1/kv-replication/copied/{fresh}/')
const deletePrefix = del('/v1/kv-replication/copied/{fresh}/')

export const SITES_ROWS = own(
  row(setFailover, '', { after: [deleteFailover] }),
  row(deleteFailover, '', { before: [setFailover] }),
  row(get('/v1/failovers'), '{service}', declared),
  row(get('/v1/health/service/{service}?passing'), '{node}', { ...declared, note: 'with a failover' }),
  row(consul('services failover -to=nearest {service}'), '{service}', { after: [deleteFailover] }),
  row(setPrefix, 'true', { after: [deletePrefix] }),
  row(deletePrefix, 'true', { before: [setPrefix] }),
  row(get('/v1/kv-replications'), '{fresh}', { before: [setPrefix], after: [deletePrefix] }),
  row(consul('kv replicate copied/{fresh}/'), '{fresh}', { after: [deletePrefix] }),
  read('/v1/operator/federation', '"dc1"'),
)
