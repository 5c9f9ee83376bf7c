import { sdkDeliveries } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('SDK', sdkDeliveries)
