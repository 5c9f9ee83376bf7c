import { kafka } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('Kafka', kafka)
