/** Which token the agent uses on behalf of a local service or check. */
import type { LocalTokens } from './messages.ts'
import type { CheckEntry, ServiceEntry } from './state.ts'

type Registered = Pick<ServiceEntry, 'token' | 'definition'> & Pick<CheckEntry, 'configured'>

/**
 * Registers the entry in the catalog, and reads a proxy's central configuration: a token that may register a proxy may also
 * read its destination service.
 */
export function registrationToken(
  { token, definition, configured }: Registered,
  tokens: LocalTokens | undefined,
): string {
  if (token !== '' || tokens === undefined) return token
  const isConfigured = definition !== undefined || configured === true
  return (isConfigured && tokens.configured()) || tokens.user()
}
