import { sdkMessages } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('SDK', sdkMessages)
