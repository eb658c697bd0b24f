import { dictionary } from '../../examples/shared/language.ts';

export const words = dictionary({
  en: {
    title: 'Access',
    find: 'Name begins with…',
    none: 'No users.',
    about:
      'The tab "Members" of a database says which users may open it. Server admins come from the option --admin, and are not listed.',
    everybody:
      'This node has no admin, so everybody may do everything. Users and members count once the nodes start with --admin NAME:PASSWORD.',
    add: 'New user',
    create: 'Create',
    save: 'Save',
    saved: 'Saved',
    name: 'Name',
    password: 'Password',
    roles: 'Roles',
    actions: 'Actions',
    edit: 'Edit',
    editing: (name: string) => `Edit ${name}`,
    newPassword: 'New password',
    keepPassword: 'Empty keeps the present one',
    ownPassword: 'Change my password',
    nameLines: 'Users, one on each line',
    roleLines: 'Roles, one on each line',
    deleting:
      'The user cannot sign in any more. If the cluster deletes private databases with their users, it deletes this one too.',
    members: 'Members',
    admins: 'Admins of this database',
    may: {
      members: 'They read and write documents.',
      admins: 'They also change design documents, settings and these lists.',
    },
    isPublic: 'Without members, everybody may read and write this database, also without signing in.',
    changed: 'Somebody changed these lists meanwhile, so nothing was saved. Load the page again to see them.',
  },
  ko: {
    title: '접근 권한',
    find: '이름 앞부분으로 찾기',
    none: '사용자가 없습니다.',
    about:
      '누가 데이터베이스를 열 수 있는지는 각 데이터베이스의 "구성원" 탭에서 정합니다. 서버 관리자는 --admin 옵션으로 정하며 목록에 나오지 않습니다.',
    everybody:
      '이 노드에는 관리자가 없어 누구나 모든 작업을 할 수 있습니다. 사용자와 구성원 설정은 노드를 --admin NAME:PASSWORD로 시작해야 적용됩니다.',
    add: '새 사용자',
    create: '만들기',
    save: '저장',
    saved: '저장됨',
    name: '이름',
    password: '비밀번호',
    roles: '역할',
    actions: '작업',
    edit: '수정',
    editing: (name) => `${name} 수정`,
    newPassword: '새 비밀번호',
    keepPassword: '비워 두면 바꾸지 않습니다',
    ownPassword: '내 비밀번호 변경',
    nameLines: '사용자 (한 줄에 하나씩)',
    roleLines: '역할 (한 줄에 하나씩)',
    deleting:
      '이 사용자는 더 이상 로그인할 수 없습니다. 개인 데이터베이스를 함께 지우도록 설정했다면 그 데이터베이스도 삭제됩니다.',
    members: '구성원',
    admins: '데이터베이스 관리자',
    may: {
      members: '문서를 읽고 쓸 수 있습니다.',
      admins: '디자인 문서와 설정, 이 목록도 바꿀 수 있습니다.',
    },
    isPublic: '구성원이 없으면 로그인하지 않은 사람도 이 데이터베이스를 읽고 쓸 수 있습니다.',
    changed: '그사이 다른 사람이 목록을 바꿔 저장하지 않았습니다. 페이지를 새로 고쳐 확인하세요.',
  },
});
