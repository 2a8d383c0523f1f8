/** Removes what one token has shown when another one takes its place, in this tab or in another. */
import { clearOverlays } from '../components/kit/index.ts'
import { discardPage, hasUnsaved } from '../router.ts'
import { getPreference, onPreferenceChange } from '../session.ts'

/** A page with unsaved edits outlives a login, and its editor hides what the new token may not read (saving/state.ts). */
export function forgetOnTokenChange(): void {
  let token = getPreference('token')
  onPreferenceChange(() => {
    const previous = token
    token = getPreference('token')
    if (token === previous || previous === '') return
    // An Undo holds the deleted values, and would write them with the new token.
    clearOverlays()
    if (token === '' || !hasUnsaved()) discardPage()
  })
}
