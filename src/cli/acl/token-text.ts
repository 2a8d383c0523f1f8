/** Formats tokens for `consul acl`. */
import type { AclToken, AclTokenListed } from '../../api/endpoints/acl.ts'
import type { Io } from '../command-types.ts'
import { formatGoTime, grantedLines, labelled, metaRows, type Row, tenancyRows } from './lines.ts'
import { type Fields, type OutputFlags, ordered, show } from './output.ts'

/** Width of the label column. */
const WIDTH = 18
/** Go's zero time, which means no expiration. */
const ZERO_TIME = /^0001-01-01T00:00:00Z$/

const HEAD = ['CreateIndex', 'ModifyIndex', 'Name?', 'AccessorID', 'SecretID', 'Description'] as const
const GRANTS = ['Policies?', 'Roles?', 'ServiceIdentities?', 'NodeIdentities?', 'TemplatedPolicies?'] as const
const TENANCY = ['Namespace?', 'Partition?'] as const

export const TOKEN_FIELDS = [
  ...[
    ...HEAD,
    ...GRANTS,
    'Local',
    'AuthMethod?',
    'ExpirationTTL?',
    'ExpirationTime?',
    'SuccessorID?',
    'CreateTime',
    'Hash?',
    ...TENANCY,
  ],
] as Fields<AclToken>
const LISTED_FIELDS = [
  ...[...HEAD, ...GRANTS, 'Local', 'AuthMethod?', 'ExpirationTime?', 'SuccessorID?', 'CreateTime', 'Hash', ...TENANCY],
  'NotSeenSince?',
] as Fields<ShownToken>

/** `token list -not-seen` adds the field. */
type ShownToken = AclTokenListed & { NotSeenSince?: string }

/** The token's fields, without its policies, roles and identities. */
export function tokenHead(token: ShownToken, meta?: boolean): string {
  const { AccessorID, SecretID, Description, Local, AuthMethod, CreateTime, ExpirationTime } = token
  const expires = ExpirationTime !== undefined && !ZERO_TIME.test(ExpirationTime)
  const rows: Row[] = [
    ['AccessorID', AccessorID],
    ['SecretID', SecretID],
    ...(token.Name ? [['Name', token.Name] as Row] : []),
    ...tenancyRows(token),
    ['Description', Description],
    ['Local', Local],
    ...(AuthMethod ? [['Auth Method', `${AuthMethod} (Namespace: )`] as Row] : []),
    ['Create Time', formatGoTime(CreateTime)],
    ...(expires ? [['Expiration Time', formatGoTime(ExpirationTime)] as Row] : []),
    ...(token.SuccessorID ? [['Rotated To', token.SuccessorID] as Row] : []),
    ...(token.NotSeenSince ? [['Not Seen Since', formatGoTime(token.NotSeenSince)] as Row] : []),
    ...metaRows(meta, token),
  ]
  return labelled(rows, WIDTH)
}

const tokenText = (token: AclTokenListed, meta?: boolean) => tokenHead(token, meta) + grantedLines(token)

/** @returns the exit code */
export function showToken(io: Io, flags: OutputFlags, token: AclToken): number {
  return show(
    io,
    flags,
    token,
    (token) => tokenText(token, flags.meta),
    () => ordered(token, TOKEN_FIELDS),
  )
}

export function showTokens(io: Io, flags: OutputFlags, tokens: ShownToken[]): number {
  return show(
    io,
    flags,
    tokens,
    (tokens) => tokens.map((token) => tokenText(token, flags.meta)).join('\n'),
    () => tokens.map((token) => ordered(token, LISTED_FIELDS)),
  )
}
