/** Resolves the permission that an operation declares to ACL permissions, and describes them. */
import {
  type Permission as AclPermission,
  METHOD_PERMISSIONS,
  type RequiredPermissions,
} from '../../../core/acl/required-permissions.ts'
import type { Permission } from '../framework/endpoint.ts'

export function resolvePermission(permission: Permission): RequiredPermissions {
  if (!('rpc' in permission)) return permission
  const needs: RequiredPermissions = {}
  for (const kind of ['refused', 'filtered', 'secrets'] as const) {
    const permissions = new Set(permission.rpc.flatMap((method) => METHOD_PERMISSIONS[method][kind] ?? []))
    if (permissions.size > 0) needs[kind] = [...permissions]
  }
  return needs
}

/** @returns Markdown; undefined if the operation checks no permission */
export function describePermission(permission: Permission): string | undefined {
  const { refused, filtered, secrets } = resolvePermission(permission)
  const sentences = [
    refused && `Requires ${formatPermissions(refused)}${refused.length > 1 ? ', whichever apply to the request' : ''}.`,
    filtered && `Results are filtered by ${formatPermissions(filtered)}.`,
    secrets && `Token secrets are redacted without ${formatPermissions(secrets)}.`,
  ]
  return sentences.filter(Boolean).join(' ') || undefined
}

export function formatPermissions(permissions: readonly AclPermission[]): string {
  return permissions.map((permission) => `\`${permission}\``).join(', ')
}
