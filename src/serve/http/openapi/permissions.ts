/** Resolves the permission that an operation declares to ACL permissions, and describes them. */
import {
  METHOD_PERMISSIONS,
  type RequiredPermissions,
  type Permission as Right,
} from '../../../core/acl/required-permissions.ts'
import type { Permission } from '../framework/endpoint.ts'

export function resolvePermission(permission: Permission): RequiredPermissions {
  if (!('rpc' in permission)) return permission
  const needs: RequiredPermissions = {}
  for (const kind of ['refused', 'filtered', 'secrets'] as const) {
    const rights = new Set(permission.rpc.flatMap((method) => METHOD_PERMISSIONS[method][kind] ?? []))
    if (rights.size > 0) needs[kind] = [...rights]
  }
  return needs
}

/** @returns Markdown; undefined if the operation checks no permission */
export function describePermission(permission: Permission): string | undefined {
  const { refused, filtered, secrets } = resolvePermission(permission)
  const sentences = [
    refused && `Requires ${formatRights(refused)}${refused.length > 1 ? ', whichever apply to the request' : ''}.`,
    filtered && `Results are filtered by ${formatRights(filtered)}.`,
    secrets && `Token secrets are redacted without ${formatRights(secrets)}.`,
  ]
  return sentences.filter(Boolean).join(' ') || undefined
}

export function formatRights(rights: readonly Right[]): string {
  return rights.map((right) => `\`${right}\``).join(', ')
}
