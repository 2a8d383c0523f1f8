/** `/v1/coordinate/…`: the network coordinates of nodes (agent/coordinate_endpoint.go). */
import { trimTrailing } from '../../../../base/text/trim.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type {
  Coordinate,
  CoordinateUpdateRequest,
  DatacenterMap,
  NodeCoordinate,
} from '../../../../model/catalog/coordinate.ts'
import { type Decode, float, list, struct, text } from '../../../../wire/json/decode.ts'
import { atDepth, type Depth, jsonText } from '../../../../wire/json/json.ts'
import { decodeBody } from '../../decode/bodies.ts'
import {
  done,
  jsonCompact,
  jsonWithMeta,
  notFoundWithMeta,
  plain,
  type RpcExchange,
  refusePartition,
} from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { datacenter, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

/** Consul's response when coordinates are disabled. The status is odd, but clients expect it. */
function disabled(): HttpResponse {
  return plain(401, 'Coordinate support disabled')
}

export function coordinateDatacenters(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  if (!exchange.context.coordinates) return disabled()
  return callRpc(exchange, 'Coordinate.ListDatacenters', {}, (_, reply) => {
    return jsonCompact(exchange, `[${(reply ?? []).map(mapJson).join(',')}]`)
  })
}

export function coordinateNodes(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  if (!exchange.context.coordinates) return disabled()
  refusePartition(exchange)
  const options = readOptions(exchange)
  exchange.metaOnFailure = true
  return callRpc(exchange, 'Coordinate.ListNodes', options, (_, reply) => {
    const encode = (entry: NodeCoordinate, depth: Depth) => atDepth(nodeCoordinateJson(entry), depth)
    return listWithMeta(exchange, reply, inSegment(exchange, reply.Coordinates), encode)
  })
}

export function coordinateNode(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  if (!exchange.context.coordinates) return disabled()
  refusePartition(exchange)
  const args = { ...readOptions(exchange), Node: exchange.rest }
  exchange.metaOnFailure = true
  return callRpc(exchange, 'Coordinate.Node', args, (_, reply) => {
    // The response spells the node's name as the request did.
    const found = inSegment(exchange, reply.Coordinates).map((entry) => ({ ...entry, Node: exchange.rest }))
    if (found.length > 0)
      return jsonWithMeta(exchange, reply, atDepth(`[${found.map(nodeCoordinateJson).join(',')}]`, exchange.depth))
    return notFoundWithMeta(reply)
  })
}

function inSegment({ params }: RpcExchange, entries: NodeCoordinate[] | null): NodeCoordinate[] {
  const all = entries ?? []
  return params.has('segment') ? all.filter(({ Segment }) => Segment === params.get('segment')) : all
}

const coordinate = struct<Coordinate>(
  { Vec: list(float, '[]float64'), Error: float, Adjustment: float, Height: float },
  { type: 'coordinate.Coordinate' },
)

interface UpdateBody {
  Datacenter: string
  Node: string
  Segment: string
  Coord: Partial<Coordinate>
  Token: string
}

const updateRequest: Decode<Partial<UpdateBody>> = struct<UpdateBody>(
  { Datacenter: text, Node: text, Segment: text, Coord: coordinate, Token: text },
  { type: 'structs.CoordinateUpdateRequest' },
)

export async function coordinateUpdate(exchange: RpcExchange): Promise<HttpResponse> {
  if (!exchange.context.coordinates) return disabled()
  refusePartition(exchange)
  await exchange.call('Coordinate.Update', await decode(exchange))
  return done()
}

async function decode(exchange: RpcExchange): Promise<CoordinateUpdateRequest> {
  const { Node = '', Segment = '', Coord } = (await decodeBody(exchange, updateRequest)) ?? {}
  const entry = Coord === undefined ? null : { Vec: null, Error: 0, Adjustment: 0, Height: 0, ...Coord }
  return { Datacenter: datacenter(exchange), Token: token(exchange), Node, Segment, Coord: entry }
}

function mapJson({ Datacenter, AreaID, Coordinates }: DatacenterMap): string {
  const entries = (Coordinates ?? []).map((entry) => (entry === null ? 'null' : nodeCoordinateJson(entry)))
  return `{"Datacenter":${jsonText(Datacenter)},"AreaID":${jsonText(AreaID)},"Coordinates":[${entries.join(',')}]}`
}

function nodeCoordinateJson({ Node, Segment, Coord }: NodeCoordinate): string {
  return `{"Node":${jsonText(Node)},"Segment":${jsonText(Segment)},"Coord":${Coord === null ? 'null' : coordJson(Coord)}}`
}

function coordJson(coord: Coordinate): string {
  const vec = coord.Vec === null ? 'null' : `[${coord.Vec.map(goNumber).join(',')}]`
  return `{"Vec":${vec},"Error":${goNumber(coord.Error)},"Adjustment":${goNumber(coord.Adjustment)},"Height":${goNumber(
    coord.Height,
  )}}`
}

/**
 * Formats a float with an exponent from 1e21 up and below 1e-6, like Go's JSON encoder. Unlike Go, it pads a negative
 * exponent to two digits.
 */
function goNumber(value: number): string {
  if (value === 0) return Object.is(value, -0) ? '-0' : '0'
  const size = Math.abs(value)
  if (size >= 1e21 || size < 1e-6) return value.toExponential().replace(/e-(\d)$/, 'e-0$1')
  const text = String(value)
  return text.includes('e') ? trimTrailing(value.toFixed(20), '0') : text
}
