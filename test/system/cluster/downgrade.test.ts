/** An upgrade from the previous release, and the way back. */
import { test } from 'node:test'
import { PREVIOUS_RELEASE, previousReleaseMissing } from '../../support/previous-release.ts'
import { upgradeAndGoBack } from './downgrade.suite.ts'

const options = { skip: previousReleaseMissing(PREVIOUS_RELEASE), timeout: 550_000 }

test('an upgraded cluster goes back to the previous release', options, (t) => upgradeAndGoBack(t, PREVIOUS_RELEASE))
