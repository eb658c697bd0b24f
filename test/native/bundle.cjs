// Bundles an app with the default configuration of React Native or Expo, and no Babel configuration. The argument is JSON.
const { runBuild } = require('metro');

const { entry, out, platform, profile, framework, isWhole } = JSON.parse(process.argv[2]);
const { getDefaultConfig } = require(framework === 'expo' ? 'expo/metro-config' : '@react-native/metro-config');
const config = getDefaultConfig(__dirname);

// The views of React Native take most of Metro's time, and nothing here could show them.
if (!isWhole)
  config.resolver.resolveRequest = (context, name, platform) =>
    context.resolveRequest(context, name === 'react-native' ? require.resolve('./without-views.js') : name, platform);

// Metro adds the project's folder when it loads a configuration from a file.
const watchFolders = [__dirname];

runBuild(
  { ...config, watchFolders, reporter: { update() {} }, resolver: { ...config.resolver, useWatchman: false } },
  {
    entry,
    out,
    platform,
    dev: false,
    minify: false,
    unstable_transformProfile: profile,
    customTransformOptions: { engine: 'hermes' },
  },
).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
