/** Which token the agent uses on behalf of a local service or check. */
import type { LocalTokens } from './messages.ts'
import type { CheckEntry, ServiceEntry } from './state.ts'

type Registered = Pick<ServiceEntry, 'token' | 'definition'> & Pick<CheckEntry, 'configured'>

/**
 * Returns the token that registers the entry in the catalog. The same token is used to read a proxy's central
 * configuration, since a token that may register a proxy may read its destination service.
 */
export function registrationToken(
  { token, definition, configured }: Registered,
  tokens: LocalTokens | undefined,
): string {
  if (token !== '' || tokens === undefined) return token
  const isConfigured = definition !== undefined || configured === true
  return (isConfigured && tokens.configured()) || tokens.user()
}
