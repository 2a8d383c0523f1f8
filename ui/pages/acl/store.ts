/**
 * Reads and conditionally writes ACL objects for the editors. Servers that lack `?cas` get a read and a comparison
 * right before the write, which leaves only the time of one request for a lost update.
 */
import {
  type AclLink,
  type AclWriteOptions,
  ApiError,
  type RequestOptions,
  UnsupportedFeatureError,
} from '../../../src/api/index.ts'
import { agentOf, isUnknownToken } from '../../agent.ts'
import { primaryOf } from '../../primary.ts'
import { versionOf } from './documents.ts'

export type Kind = 'tokens' | 'policies' | 'roles' | 'auth-methods' | 'binding-rules'

export interface Stored {
  ModifyIndex: number
  Local?: boolean
  Policies?: AclLink[]
  Roles?: AclLink[]
}

interface Resource<S> {
  create(input: object, options?: AclWriteOptions): Promise<S>
  read(id: string, options?: RequestOptions): Promise<S>
  update(id: string, input: object, options?: AclWriteOptions): Promise<S>
  delete(id: string, options?: AclWriteOptions): Promise<void>
}

export interface Store<S> {
  /** @returns null if it does not exist */
  read(id: string): Promise<S | null>
  /** @returns false if `base` is no longer the stored version */
  write(id: string, request: object, base: S | null): Promise<S | false>
  remove(id: string, base: S): Promise<boolean>
}

/** The path of one object in the API. */
export const PATHS: Record<Kind, string> = {
  tokens: 'token',
  policies: 'policy',
  roles: 'role',
  'auth-methods': 'auth-method',
  'binding-rules': 'binding-rule',
}

/** Validation errors have the status 500, like those after which a write may have been applied. */
const REFUSED =
  /invalid |no such ACL|failed to parse|identity |not permitted|cannot (be used|change|toggle|find|specify)|immutable|expiration|cas needs/i

function asRefusal(error: unknown): never {
  throw error instanceof ApiError && error.status === 500 && REFUSED.test(error.body)
    ? new ApiError(400, error.body)
    : error
}

/** Indexes differ between datacenters, so a version is a valid condition only where it was read. */
const readIn = new WeakMap<object, string>()

export function storeOf<S extends Stored>(datacenter: string, kind: Kind): Store<S> {
  function api(where: string): Resource<S> {
    const { tokens, policies, roles, authMethods, bindingRules } = agentOf(where).acl
    const all = { tokens, policies, roles, 'auth-methods': authMethods, 'binding-rules': bindingRules }
    return all[kind] as Resource<Stored> as Resource<S>
  }

  /** Replicated objects are written in the primary datacenter. */
  const isReplicated = ({ Local }: Pick<Stored, 'Local'>) =>
    kind === 'policies' || kind === 'roles' || (kind === 'tokens' && !Local)

  function from(where: string, stored: S): S {
    readIn.set(stored, where)
    return stored
  }

  async function readFrom(where: string, id: string): Promise<S | null> {
    try {
      return from(where, await api(where).read(id))
    } catch (error) {
      if (error instanceof ApiError && error.status === 404) return null
      if (!isUnknownToken(error)) throw error
      // The same response means that the object is missing, or the request's own token. This throws for the latter.
      await agentOf(where).acl.tokens.self()
      return null
    }
  }

  async function read(id: string): Promise<S | null> {
    const copy = await readFrom(datacenter, id)
    if (!isReplicated(copy ?? {})) return copy
    try {
      const primary = await primaryOf(datacenter)
      if (primary === datacenter) return copy
      const original = await readFrom(primary, id)
      return original?.Local ? null : original
    } catch {
      // The primary is unreachable, or does not know a local token. The copy can be viewed; a write reports the cause.
      return copy
    }
  }

  /** @param perform writes with these options */
  async function conditionally<T>(
    where: string,
    id: string,
    base: S | null,
    perform: (options: AclWriteOptions) => Promise<T>,
  ): Promise<T | false> {
    try {
      return await perform({ cas: base?.ModifyIndex ?? 0 })
    } catch (error) {
      if (error instanceof ApiError && error.status === 409) return false
      const isUnsupported =
        error instanceof UnsupportedFeatureError ? !error.ignored : error instanceof ApiError && error.status === 501
      if (!isUnsupported) throw error
    }
    const current = await readFrom(where, id)
    return (current && versionOf(current)) === (base && versionOf(base)) && perform({})
  }

  return {
    read,
    async write(id, request, base) {
      if (base !== null) {
        const where = readIn.get(base) ?? datacenter
        const stored = await conditionally(where, id, base, (options) =>
          api(where).update(id, request, options).catch(asRefusal),
        )
        return stored && from(where, stored)
      }
      const where = isReplicated(request) ? await primaryOf(datacenter) : datacenter
      const create = (options?: AclWriteOptions) => api(where).create(request, options).catch(asRefusal)
      // Only an auth method is replaced by creating one of the same name.
      const stored = kind === 'auth-methods' ? await conditionally(where, id, null, create) : await create()
      return stored && from(where, stored)
    },
    async remove(id, base) {
      const where = readIn.get(base) ?? datacenter
      return (
        (await conditionally(where, id, base, (options) => api(where).delete(id, options).catch(asRefusal))) !== false
      )
    },
  }
}
