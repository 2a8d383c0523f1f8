/** An upgrade from 0.1.0, and the way back. */
import { test } from 'node:test'
import { previousReleaseMissing, RELEASE_0_1_0 } from '../../support/previous-release.ts'
import { upgradeAndGoBack } from './downgrade.suite.ts'

const options = { skip: previousReleaseMissing(RELEASE_0_1_0), timeout: 550_000 }

test('an upgraded cluster goes back to 0.1.0', options, (t) => upgradeAndGoBack(t, RELEASE_0_1_0))
