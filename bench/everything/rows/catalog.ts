/** The rows of the catalog, health, prepared queries and coordinates, and of the UI's summaries of them. */
import { COORDINATE, checkOf, instanceOf } from '../data.ts'
import { type Change, consul, del, get, own, post, put, read, row, unseen, watch } from '../row.ts'

/** Changes the instance and its check. */
const reregister = (Node: string, service: string) =>
  put('/v1/catalog/register', {
    Node,
    SkipNodeUpdate: true,
    Service: instanceOf(service, '{fresh}'),
    Check: checkOf(Node, service, '{fresh}'),
  })
const putNode = put('/v1/catalog/register', {
  Node: '{node}',
  Address: '{address}',
  NodeMeta: { rack: '{rack}', revision: '{fresh}' },
})
const registerNew = put('/v1/catalog/register', {
  Node: '{fresh}',
  Address: '10.0.0.1',
  Service: instanceOf('{fresh}'),
  Check: checkOf('{fresh}', '{fresh}'),
})
const deregisterNew = put('/v1/catalog/deregister', { Node: '{fresh}' })
const createQuery = post('/v1/query', { Name: '{fresh}', Service: { Service: '{service}' } })
const deleteQuery = del('/v1/query/{ID}')
const updateQuery = put('/v1/query/{queryId}', {
  Name: '{query}',
  Service: { Service: '{queryService}', IgnoreCheckIDs: ['{fresh}'] },
})
const putCoordinate = put('/v1/coordinate/update', { Node: '{locatedNode}', Coord: COORDINATE })
const lease = { CheckID: 'lease', Name: 'lease', Status: 'passing', ServiceID: 'leased', Definition: { TTL: '1h' } }
const leased = [
  put('/v1/catalog/register', { Node: 'leased', Address: '10.0.0.2', Service: instanceOf('leased'), Check: lease }),
]
const startDrain = post('/v1/drains', { Node: '{node}', Reason: '{fresh}' })
const stopDrain = del('/v1/drains/{ID}')

export const INSTANCE: Change = { write: reregister('{node}', '{service}'), shows: '{fresh}' }
export const EVERYWHERE: Change = { write: reregister('{node}', 'everywhere'), shows: '{fresh}' }
export const NODE: Change = { write: putNode, shows: '{fresh}' }
export const QUERY: Change = { write: updateQuery, shows: '{fresh}' }
const NEW_SERVICE: Change = { write: registerNew, shows: '{fresh}', undo: deregisterNew }
const scans = true

export const CATALOG_ROWS = [
  read('/v1/catalog/datacenters', '"dc1"'),
  read('/v1/catalog/nodes', '"{node}"', NODE),
  read('/v1/catalog/nodes?near={locatedNode}', '"{node}"'),
  read('/v1/catalog/nodes?node-meta=rack:{rack}', '"{node}"', NODE),
  read('/v1/catalog/nodes?filter=Node=="{node}"', '"{node}"', NODE, { scans }),
  read('/v1/catalog/services', '"{service}"', NEW_SERVICE),
  read('/v1/catalog/service/{service}', '"{node}"', INSTANCE),
  read('/v1/catalog/service/{service}?cached', '"{node}"', unseen(INSTANCE)),
  read('/v1/catalog/service/everywhere', '"{node}"', EVERYWHERE),
  read('/v1/catalog/node/{node}', '"{service}"', INSTANCE),
  read('/v1/catalog/node-services/{node}', '"{service}"', INSTANCE),
  read('/v1/health/service/{service}', '"{node}"', INSTANCE),
  read('/v1/health/service/{anyService}', '"{anyService}"'),
  read('/v1/health/service/{service}?passing&tag=v1', '"{node}"', INSTANCE),
  read('/v1/health/service/{service}?stale', '"{node}"', unseen(INSTANCE)),
  read('/v1/health/service/{service}?cached', '"{node}"', unseen(INSTANCE)),
  read('/v1/health/service/{fresh}?cached', '[]'),
  read('/v1/health/service/everywhere', '"{node}"', EVERYWHERE),
  read('/v1/health/service/everywhere?filter=Node.Meta.rack=="{rack}"', '"{node}"', EVERYWHERE),
  read('/v1/health/node/{node}', '"{service}"', INSTANCE),
  read('/v1/health/checks/{service}', '"{node}"', INSTANCE),
  read('/v1/health/state/any', '"{node}"', INSTANCE),
  read('/v1/health/state/critical', '[', unseen(INSTANCE)),
  row(registerNew, 'true', { note: 'a new node', after: [deregisterNew] }),
  row(INSTANCE.write, 'true', { note: 'a changed instance' }),
  row(deregisterNew, 'true', { before: [registerNew] }),
  watch('/v1/health/service/{service}', INSTANCE),
  watch('/v1/catalog/service/{service}', INSTANCE),
  watch('/v1/health/service/everywhere', EVERYWHERE, 10),

  read('/v1/internal/ui/nodes', '"{node}"', INSTANCE),
  read('/v1/internal/ui/node/{node}', '"{service}"', INSTANCE),
  read('/v1/internal/ui/services', '"{service}"', NEW_SERVICE),
  read('/v1/internal/ui/catalog-overview', '"Nodes"', unseen(INSTANCE)),
  read('/v1/operator/usage', '"ServiceInstances"', unseen(NEW_SERVICE)),

  read('/v1/query', '{queryId}', QUERY),
  read('/v1/query/{queryId}', '"{query}"', QUERY),
  read('/v1/query/{query}/execute', '"{queryService}"', unseen(QUERY)),
  read('/v1/query/{query}/explain', '{queryId}', QUERY),
  row(createQuery, '"ID"', { after: [deleteQuery] }),
  row(updateQuery, ''),
  row(deleteQuery, '', { before: [createQuery] }),

  read('/v1/coordinate/datacenters', '"dc1"'),
  read('/v1/coordinate/nodes', '"{locatedNode}"', { write: putCoordinate }),
  read('/v1/coordinate/node/{locatedNode}', '"Vec"', { write: putCoordinate }),
  row(putCoordinate, ''),

  row(consul('catalog datacenters'), 'dc1'),
  row(consul('catalog nodes'), '{node}'),
  row(consul('catalog services'), '{service}'),
  row(consul('operator usage instances'), 'Services'),
  row(consul('rtt node-0 {locatedNode}'), 'rtt'),
  row(consul('watch -type=service -service={service}'), '"{node}"'),

  own(
    row(put('/v1/catalog/renew/lease?node=leased'), '', { setup: leased }),
    read('/v1/catalog/monitors?service=leased', '"lease"', undefined, { setup: leased }),
    read('/v1/operator/agentless', '"Leases"'),
    row(startDrain, '{fresh}', { after: [stopDrain] }),
    row(stopDrain, '', { before: [startDrain] }),
    read('/v1/drains', '[', { write: startDrain, shows: '{fresh}', undo: stopDrain }),
    read('/v1/history?service={service}&limit=10', '[', unseen(INSTANCE)),
    read('/v1/operator/history', '{'),
    read('/v1/internal/ui/health-history?service={service}', '{', unseen(INSTANCE)),
    read('/v1/callers?service={service}', '{'),
    row(get('/v1/follow?url=/v1/health/service/{service}', { streams: true }), '{node}'),
    row(consul('catalog renew -node=leased lease'), '', { setup: leased }),
    row(consul('catalog monitors -service=leased'), 'lease', { setup: leased }),
    row(consul('operator agentless'), 'Leases'),
    row(consul('drain start -node={node} -reason={fresh}'), '{node}', {
      after: [get('/v1/drains?node={node}'), stopDrain],
    }),
    row(consul('drain list'), '{fresh}', { before: [startDrain], after: [stopDrain] }),
    row(consul('drain stop {ID}'), '', { before: [startDrain] }),
    row(consul('history -service={service}'), ''),
    row(consul('notify list'), ''),
    row(consul('callers -service={service}'), ''),
    row(consul('services list'), '{service}'),
    row(consul('services list {service}'), '{node}'),
    row(consul('wait -service={service}'), ''),
  ),
].flat()
