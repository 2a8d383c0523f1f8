/** Permission checks, used to hide actions that the token may not perform. */
import { useEffect, useState } from 'preact/hooks'
import type { AclAccess } from '../src/api/index.ts'
import { agentOf, isForbidden } from './agent.ts'
import { useConnected } from './live.ts'
import { usePreference } from './session.ts'
import { settings } from './settings.ts'

/** False until the result is known. Checked again after a reconnect. */
export function usePermission(datacenter: string, Resource: string, Access: string, Segment = ''): boolean {
  const token = usePreference('token')
  const connected = useConnected()
  const [allowed, setAllowed] = useState(!settings.acl)
  useEffect(() => {
    if (!settings.acl) return
    let current = true
    const request = { Resource, Access, ...(Segment === '' ? {} : { Segment }) } as AclAccess
    agentOf(datacenter)
      .acl.authorize([request])
      .then(([result]) => current && setAllowed(result?.Allow === true))
      .catch((error: unknown) => current && isForbidden(error) && setAllowed(false))
    return () => {
      current = false
    }
  }, [datacenter, Resource, Access, Segment, token, connected])
  return allowed
}
