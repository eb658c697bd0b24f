// The parts of React Native that Tercet meets: its globals, with its own networking and blobs, and AppState.
import 'react-native/Libraries/Core/setUpGlobals';
import 'react-native/Libraries/Core/setUpTimers';
import 'react-native/Libraries/Core/setUpXHR';
import 'react-native/Libraries/Core/setUpNavigator';

// biome-ignore lint/performance/noBarrelFile: this stands for the entry of a package.
export { default as AppState } from 'react-native/Libraries/AppState/AppState';
export { default as DeviceEventEmitter } from 'react-native/Libraries/EventEmitter/RCTDeviceEventEmitter';
