import { dictionary } from '../shared/language.ts';

export const words = dictionary({
  en: {
    story: 'These apps work offline. Create an account, open one on two devices, and watch them stay in step.',
    phone: 'On your phone',
    restart: 'Start again with the address of this computer in your Wi-Fi. This page then shows a code to scan.',
    scan: 'Connect the phone to the same Wi-Fi, and scan the code with its camera.',
    code: 'QR code of the link',
    caution:
      'Everybody with the link can change all data, and nothing is encrypted. To start without a network, an app needs HTTPS: see examples/README.md.',
    inside: 'Look inside',
    console: { name: 'Console', description: 'The nodes, databases and documents of this cluster' },
    laboratory: { name: 'Laboratory', description: 'Break a simulated cluster, and see what happens' },
  },
  ko: {
    story: '오프라인에서도 동작하는 앱입니다. 계정을 만든 뒤 두 기기에서 열고 내용이 동기화되는 모습을 확인해 보세요.',
    phone: '휴대폰에서 열기',
    restart: '이 컴퓨터의 Wi-Fi 주소를 넣어 다시 시작하면 여기에 QR 코드가 나타납니다.',
    scan: '휴대폰을 같은 Wi-Fi에 연결하고 카메라로 QR 코드를 스캔하세요.',
    code: '링크의 QR 코드',
    caution:
      '링크를 아는 사람은 누구나 모든 데이터를 바꿀 수 있고, 통신은 암호화되지 않습니다. 네트워크 없이 앱을 시작하려면 HTTPS가 필요합니다. examples/README.md를 참고하세요.',
    inside: '내부 살펴보기',
    console: { name: '콘솔', description: '이 클러스터의 노드, 데이터베이스, 문서' },
    laboratory: { name: '실험실', description: '가상 클러스터에 장애를 일으키고 결과 보기' },
  },
});
