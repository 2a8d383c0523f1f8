/**
 * OIDC login. The provider's pages open in another window, so this one keeps its unsaved input. That window returns to
 * `oidc/callback`, which only passes the code on. The client nonce never leaves this page's memory except to the agent,
 * so a code is useless to anyone else, and a callback that no page has asked for logs nobody in.
 */
import type { AclToken } from '../../src/api/index.ts'
import { agentOf } from '../agent.ts'
import { UI_ROOT } from '../settings.ts'

/** Not `window.opener`, which a provider's Cross-Origin-Opener-Policy removes. */
export const CHANNEL = `proconsul.oidc ${UI_ROOT.pathname}`
export const REDIRECT_URI = new URL('oidc/callback', UI_ROOT).href

export type Message =
  | { kind: 'callback'; state: string; code: string; error: string }
  /** The page that started the login has taken the callback. */
  | { kind: 'received'; state: string }

export interface OidcLogin {
  datacenter: string
  method: string
  signal: AbortSignal
  /** Reports the provider's URL, for a link in case the window was blocked. */
  onUrl(url: string): void
}

/**
 * Call it in a click handler, or the browser blocks the window. It does not settle while the user is at the provider.
 */
export async function logInWithOidc({ datacenter, method: AuthMethod, signal, onUrl }: OidcLogin): Promise<AclToken> {
  const popup = open('', '_blank', 'popup,width=600,height=700')
  const channel = new BroadcastChannel(CHANNEL)
  try {
    const { acl } = agentOf(datacenter)
    const ClientNonce = Array.from(crypto.getRandomValues(new Uint32Array(5)), (part) => part.toString(16)).join('-')
    const begin = { AuthMethod, RedirectURI: REDIRECT_URI, ClientNonce }
    const url = new URL(await acl.oidcAuthUrl(begin, { token: '', signal }))
    const State = url.searchParams.get('state')
    if (!/^https?:$/.test(url.protocol) || !State) throw new Error("the provider's authorization URL is not valid")
    onUrl(url.href)
    if (popup !== null && !popup.closed) {
      // The provider's page must not be able to navigate this one.
      popup.opener = null
      popup.location.href = url.href
    }
    const Code = await codeFor(channel, State, signal)
    return await acl.oidcCallback({ AuthMethod, State, Code, ClientNonce }, { token: '' })
  } catch (error) {
    popup?.close()
    throw error
  } finally {
    channel.close()
  }
}

function codeFor(channel: BroadcastChannel, state: string, signal: AbortSignal): Promise<string> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    signal.addEventListener('abort', () => reject(signal.reason))
    channel.onmessage = ({ data }: MessageEvent<Message>) => {
      if (data.kind !== 'callback' || data.state !== state) return
      channel.postMessage({ kind: 'received', state } satisfies Message)
      if (data.error === '') resolve(data.code)
      else reject(new Error(data.error))
    }
  })
}
