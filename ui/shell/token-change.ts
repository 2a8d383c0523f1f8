/** Removes what one token has shown when another one takes its place, in this tab or in another. */
import { clearOverlays } from '../components/kit/index.ts'
import { discardPage, hasUnsaved } from '../router.ts'
import { getPreference, onPreferenceChange } from '../session.ts'

/** Unsaved edits outlive all but a logout, and their editor hides what the new token may not read (saving/state.ts). */
export function forgetOnTokenChange(): void {
  let token = getPreference('token')
  let loggedOutAt = getPreference('loggedOutAt')
  onPreferenceChange(() => {
    if (loggedOutAt !== getPreference('loggedOutAt')) discardPage()
    loggedOutAt = getPreference('loggedOutAt')
    const previous = token
    token = getPreference('token')
    if (token === previous || previous === '') return
    // An Undo holds the deleted values, and would write them with the new token.
    clearOverlays()
    if (!hasUnsaved()) discardPage()
  })
}
