/** `/v1/operator/autopilot/…`: autopilot's configuration, state and server health (agent/operator_endpoint.go). */
import { formatGoDuration, goDurationError, parseGoDuration } from '../../../../base/go/duration.ts'
import { quoteGo } from '../../../../base/go/quote.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { AUTOPILOT_DEFAULTS, type AutopilotConfig } from '../../../../model/cluster/autopilot.ts'
import type {
  AutopilotServer,
  AutopilotState,
  MissingServer,
  OperatorHealthReply,
  ServerHealth,
} from '../../../../model/cluster/operator.ts'
import { ZERO_TIME } from '../../../../model/time.ts'
import { bool, type Decode, JsonError, JsonNumber, struct, text, uint, uint64 } from '../../../../wire/json/decode.ts'
import { timeJson } from '../../../../wire/json/fields.ts'
import { jsonMap, jsonText, jsonTextMap, jsonTexts } from '../../../../wire/json/json.ts'
import { readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { done, type Exchange, json, jsonCompact, plain } from '../../framework/exchange.ts'
import { datacenter, parseUint64, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function autopilotConfiguration(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  if (exchange.method === 'PUT') return setAutopilot(exchange)
  return callRpc(exchange, 'Operator.AutopilotGetConfiguration', readOptions(exchange), (_, config) =>
    jsonCompact(exchange, autopilotJson(config)),
  )
}

/** Fields that the body omits are reset to their defaults. */
async function setAutopilot(exchange: Exchange): Promise<HttpResponse> {
  const args = { Datacenter: datacenter(exchange), Token: token(exchange) }
  const Config = { ...AUTOPILOT_DEFAULTS, ...(await decodeAutopilot(exchange)), CreateIndex: 0, ModifyIndex: 0 }
  const { params } = exchange
  const CAS = params.has('cas')
  if (CAS) {
    const cas = params.get('cas')
    const index = parseUint64(cas)
    if (index === undefined) {
      const reason = /^\d+$/.test(cas) ? 'value out of range' : 'invalid syntax'
      throw badRequest(`Error parsing cas value: strconv.ParseUint: parsing ${quoteGo(cas)}: ${reason}`)
    }
    Config.ModifyIndex = Number(index)
  }
  const changed = await exchange.call('Operator.AutopilotSetConfiguration', { ...args, Config, CAS })
  // Only a CAS update can return false.
  return json(exchange, String(!CAS || changed))
}

export function serverHealth(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'Operator.ServerHealth', readOptions(exchange), (_, reply) => {
    const response = jsonCompact(exchange, healthJson(reply))
    // Consul writes the status before setting the content type, so Go detects the body as plain text.
    return reply.Healthy ? response : plain(429, response.body as string)
  })
}

/** A duration string or a number of nanoseconds. As in Go, anything else fails to parse as a number. */
const readableDuration: Decode<number> = (value) => {
  if (value === null) return undefined
  if (value instanceof JsonNumber) return Math.trunc(Number(value.text))
  if (typeof value !== 'string') {
    const text = typeof value === 'boolean' ? String(value) : Array.isArray(value) ? '[]' : '{}'
    throw new JsonError(`strconv.ParseFloat: parsing ${quoteGo(text)}: invalid syntax`)
  }
  const nanos = parseGoDuration(value)
  if (nanos === undefined) throw new JsonError(goDurationError(value))
  return nanos
}

const autopilot = struct<AutopilotConfig>(
  {
    CleanupDeadServers: bool,
    LastContactThreshold: readableDuration,
    MaxTrailingLogs: uint64,
    MinQuorum: uint,
    ServerStabilizationTime: readableDuration,
    RedundancyZoneTag: text,
    DisableUpgradeMigration: bool,
    UpgradeVersionTag: text,
    CreateIndex: uint64,
    ModifyIndex: uint64,
  },
  { type: 'api.AutopilotConfiguration' },
)

async function decodeAutopilot(exchange: Exchange): Promise<Partial<AutopilotConfig>> {
  return (
    (await readJson(exchange, autopilot, (reason) => badRequest(`Error parsing autopilot config: ${reason}`))) ?? {}
  )
}

export function autopilotState(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'Operator.AutopilotState', readOptions(exchange), (_, state) =>
    jsonCompact(exchange, stateJson(state)),
  )
}

export async function dismissServer(exchange: Exchange): Promise<HttpResponse> {
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), Name: exchange.rest }
  const { Dismissed } = await exchange.call('Operator.DismissServer', args)
  if (!Dismissed) throw new HttpError(404, `No missing server has the name or ID ${quoteGo(args.Name)}`)
  return done()
}

function autopilotJson(config: AutopilotConfig): string {
  return (
    `{"CleanupDeadServers":${config.CleanupDeadServers},` +
    `"LastContactThreshold":${durationJson(config.LastContactThreshold)},` +
    `"MaxTrailingLogs":${config.MaxTrailingLogs},"MinQuorum":${config.MinQuorum},` +
    `"ServerStabilizationTime":${durationJson(config.ServerStabilizationTime)},` +
    `"RedundancyZoneTag":${jsonText(config.RedundancyZoneTag)},` +
    `"DisableUpgradeMigration":${config.DisableUpgradeMigration},` +
    `"UpgradeVersionTag":${jsonText(config.UpgradeVersionTag)},` +
    `"CreateIndex":${config.CreateIndex},"ModifyIndex":${config.ModifyIndex}}`
  )
}

const SERF_STATUSES = ['none', 'alive', 'leaving', 'left', 'failed']

function healthJson({ Healthy, FailureTolerance, Servers, Missing }: OperatorHealthReply): string {
  return `{"Healthy":${Healthy},"FailureTolerance":${FailureTolerance},"Servers":${Servers === null ? 'null' : `[${Servers.map(serverHealthJson).join(',')}]`}${missingJson(Missing)}}`
}

function missingJson(servers: OperatorHealthReply['Missing']): string {
  const serverJson = (server: MissingServer) =>
    `{"ID":${jsonText(server.ID)},"Name":${jsonText(server.Name)},"Address":${jsonText(server.Address)},` +
    `"RemovedAt":${jsonText(server.RemovedAt)}${problemJson(server)}}`
  return servers?.length ? `,"Missing":[${servers.map(serverJson).join(',')}]` : ''
}

function serverHealthJson(server: ServerHealth): string {
  return (
    `{"ID":${jsonText(server.ID)},"Name":${jsonText(server.Name)},"Address":${jsonText(server.Address)},` +
    `"SerfStatus":${jsonText(SERF_STATUSES[server.SerfStatus] ?? '')},"Version":${jsonText(server.Version)},` +
    `"Leader":${server.Leader},"LastContact":${durationJson(server.LastContact)},"LastTerm":${server.LastTerm},` +
    `"LastIndex":${server.LastIndex},"Healthy":${server.Healthy},"Voter":${server.Voter},` +
    `"StableSince":${jsonText(timeText(server.StableSince))}${problemJson(server)}}`
  )
}

function problemJson({ Problem }: Pick<ServerHealth, 'Problem'>): string {
  return Problem ? `,"Problem":{"Kind":${jsonText(Problem.Kind)},"Detail":${jsonText(Problem.Detail)}}` : ''
}

function durationJson(nanos: number): string {
  return jsonText(formatGoDuration(nanos))
}

/** Rounded to the second, half up. */
function timeText(time: ServerHealth['StableSince']): string {
  if (time === null) return '0001-01-01T00:00:00Z'
  const seconds = time.seconds + (time.nanos >= 5e8 ? 1 : 0)
  return new Date(seconds * 1000).toISOString().replace('.000Z', 'Z')
}

/** `OptimisticFailureTolerance` equals `FailureTolerance`: they differ only with Consul Enterprise features. */
function stateJson({ Healthy, FailureTolerance, Servers, Leader, Voters, Missing }: AutopilotState): string {
  return (
    `{"Healthy":${Healthy},"FailureTolerance":${FailureTolerance},"OptimisticFailureTolerance":${FailureTolerance},` +
    `"Servers":${jsonMap(Servers ?? {}, stateServerJson)},"Leader":${jsonText(Leader)},"Voters":${jsonTexts(Voters)}` +
    `${missingJson(Missing)}}`
  )
}

function stateServerJson({ Server, State, Stats, Health }: AutopilotServer): string {
  return (
    `{"ID":${jsonText(Server.ID)},"Name":${jsonText(Server.Name)},"Address":${jsonText(Server.Address)},` +
    `"NodeStatus":${jsonText(Server.NodeStatus)},"Version":${jsonText(Server.Version)},` +
    `"LastContact":${durationJson(Stats.LastContact)},"LastTerm":${Stats.LastTerm},"LastIndex":${Stats.LastIndex},` +
    `"Healthy":${Health.Healthy},"StableSince":${timeJson(Health.StableSince ?? ZERO_TIME)},"ReadReplica":false,` +
    `"Status":${jsonText(State)},"Meta":${jsonTextMap(Server.Meta)},"NodeType":${jsonText(Server.NodeType)}${problemJson(Health)}}`
  )
}
