import { sdkObjects } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('SDK', sdkObjects)
