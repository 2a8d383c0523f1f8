import { render } from 'preact'
import { App } from './app.tsx'
import { REDIRECT_URI } from './login/oidc.ts'
import { interceptLinks } from './router.ts'

if (location.pathname === new URL(REDIRECT_URI).pathname) {
  void import('./login/callback.tsx').then(({ OidcCallback }) => render(<OidcCallback />, document.body))
} else {
  interceptLinks()
  render(<App />, document.body)
}
