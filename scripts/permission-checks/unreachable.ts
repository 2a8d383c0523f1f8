/** The checks that no request can make refuse. Prefer a test, or removing the check. */
import type { PermissionCheck } from './find.ts'

/** By file: a part of the check's line, and the reason. */
const CANNOT_REFUSE: Record<string, Record<string, string>> = {
  'src/agent/frozen/caller.ts': {
    'decideAccess(': 'a served snapshot admits only its own token, which may do everything',
    'autopilotConfiguration(': 'the same',
  },
  'src/agent/mesh/ca/signing.ts': { 'return sign(': 'it repeats an attempt that the same authorizer has allowed' },
  'src/core/acl/denials/needs.ts': { 'request.writtenPrefix': 'the helper asks only about services and intentions' },
}

export function cannotRefuse({ id, text }: PermissionCheck): boolean {
  return Object.keys(CANNOT_REFUSE[id.split(':')[0]!] ?? {}).some((part) => text.includes(part))
}
