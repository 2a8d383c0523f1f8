import { render } from 'preact'
import { App } from './app.tsx'
import { REDIRECT_URI } from './login/oidc.ts'
import { interceptLinks } from './router.ts'
import { forgetOnTokenChange } from './shell/token-change.ts'

if (location.pathname === new URL(REDIRECT_URI).pathname) {
  void import('./login/callback.tsx').then(({ OidcCallback }) => render(<OidcCallback />, document.body))
} else {
  interceptLinks()
  forgetOnTokenChange()
  render(<App />, document.body)
}
