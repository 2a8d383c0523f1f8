/** The intention API: which mesh services may connect to each other. */
import type { Index } from '../../base/text/units.ts'
import {
  ApiError,
  bodyText,
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'

/** An L7 rule: the action for matching HTTP requests. */
export interface IntentionPermission {
  Action: 'allow' | 'deny'
  HTTP: {
    PathExact?: string
    PathPrefix?: string
    PathRegex?: string
    Header?: {
      Name: string
      Present?: boolean
      Exact?: string
      Prefix?: string
      Suffix?: string
      Contains?: string
      Regex?: string
      Invert?: boolean
      IgnoreCase?: boolean
    }[]
    Methods?: string[]
  }
  JWT?: IntentionJwt
}

/** Requests must carry a JWT of one of these providers (`jwt-provider` config entries), with these claims. */
export interface IntentionJwt {
  Providers?: { Name: string; VerifyClaims?: { Path?: string[]; Value?: string }[] }[]
}

export interface Intention {
  /** Absent if the intention was written by name or in a service-intentions config entry. */
  ID: string
  Description: string
  SourceNS: string
  SourceName: string
  /** The cluster peer of the source; absent for a local one. */
  SourcePeer?: string
  DestinationNS: string
  DestinationName: string
  SourceType: string
  /** Absent if `Permissions` decide per request. */
  Action: 'allow' | 'deny'
  Permissions?: IntentionPermission[]
  /** The requirement of the destination's config entry, which applies to all its sources. */
  JWT?: IntentionJwt
  Meta: Record<string, string> | null
  /** From 1 to 9; the highest wins. */
  Precedence: number
  /** RFC 3339. */
  CreatedAt: string
  UpdatedAt: string
  CreateIndex: Index
  ModifyIndex: Index
}

export type IntentionInput = Pick<Intention, 'SourceName' | 'DestinationName' | 'Action'> & Partial<Intention>

export interface Intentions {
  list(options?: ReadOptions): Promise<Reply<Intention[]>>
  /** undefined if it does not exist. @throws ApiError */
  get(id: string, options?: ReadOptions): Promise<Intention | undefined>
  /** @returns the intention's ID */
  create(intention: IntentionInput, options?: RequestOptions): Promise<string>
  update(id: string, intention: IntentionInput, options?: RequestOptions): Promise<void>
  delete(id: string, options?: RequestOptions): Promise<void>
  /** The intention between two services; undefined if there is none. @throws ApiError */
  getExact(source: string, destination: string, options?: ReadOptions): Promise<Intention | undefined>
  /** Creates or replaces the intention between two services. */
  upsert(
    source: string,
    destination: string,
    intention: Pick<Partial<Intention>, 'Action' | 'Permissions' | 'Description'>,
    options?: RequestOptions,
  ): Promise<void>
  deleteExact(source: string, destination: string, options?: RequestOptions): Promise<void>
  /** The intentions that match a service as source or destination, in order of precedence. */
  match(by: 'source' | 'destination', name: string, options?: ReadOptions): Promise<Intention[]>
  check(source: string, destination: string, options?: ReadOptions): Promise<boolean>
}

const PATH = '/v1/connect/intentions'
const EXACT = `${PATH}/exact`

export function makeIntentions(caller: Caller): Intentions {
  return {
    list: (options) => caller.read<Intention[]>(PATH, options),
    async get(id, options) {
      const response = await caller.send('GET', `${PATH}/${escapePath(id)}`, options)
      return response.status === 404 ? undefined : decodeJson<Intention>(ok(response))
    },
    async create(intention, options) {
      const response = await caller.send('POST', PATH, options, {}, JSON.stringify(intention))
      return decodeJson<{ ID: string }>(expectOk(response)).ID
    },
    async update(id, intention, options) {
      expectOk(await caller.send('PUT', `${PATH}/${escapePath(id)}`, options, {}, JSON.stringify(intention)))
    },
    async delete(id, options) {
      expectOk(await caller.send('DELETE', `${PATH}/${escapePath(id)}`, options))
    },
    async getExact(source, destination, options) {
      const response = await caller.send('GET', EXACT, options, { source, destination })
      return response.status === 404 ? undefined : decodeJson<Intention>(ok(response))
    },
    async upsert(source, destination, intention, options) {
      expectOk(await caller.send('PUT', EXACT, options, { source, destination }, JSON.stringify(intention)))
    },
    async deleteExact(source, destination, options) {
      expectOk(await caller.send('DELETE', EXACT, options, { source, destination }))
    },
    async match(by, name, options) {
      const { value } = await caller.read<Record<string, Intention[] | null>>(`${PATH}/match`, options, { by, name })
      return value[name] ?? []
    },
    async check(source, destination, options) {
      const parameters = { source, destination, 'source-type': 'consul' }
      return (await caller.read<{ Allowed: boolean }>(`${PATH}/check`, options, parameters)).value.Allowed
    },
  }
}

/** Like `expectOk`, with the error text that Consul's Go client uses for these endpoints. */
function ok(response: Parameters<typeof expectOk>[0]): typeof response {
  if (response.status === 200) return response
  const error = new ApiError(response.status, bodyText(response))
  error.message = `Unexpected response ${response.status}: ${error.body}`
  throw error
}
