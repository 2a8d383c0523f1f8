/** An upgrade from the releases before the previous one, and the way back. */
import { test } from 'node:test'
import {
  previousReleaseMissing,
  RELEASE_0_1_0,
  RELEASE_0_2_0,
  RELEASE_0_3_0,
  RELEASE_0_4_0,
  RELEASE_0_5_0,
} from '../../support/previous-release.ts'
import { upgradeAndGoBack } from './downgrade.suite.ts'

const RELEASES = {
  '0.1.0': RELEASE_0_1_0,
  '0.2.0': RELEASE_0_2_0,
  '0.3.0': RELEASE_0_3_0,
  '0.4.0': RELEASE_0_4_0,
  '0.5.0': RELEASE_0_5_0,
}

for (const [version, release] of Object.entries(RELEASES)) {
  const options = { skip: previousReleaseMissing(release), timeout: 550_000 }
  test(`an upgraded cluster goes back to ${version}`, options, (t) => upgradeAndGoBack(t, release))
}
